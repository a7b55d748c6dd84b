# Made by `make generate` from docs/tasks/wait-for-dynamic-tasks.md.
set -e
run=$1
shift
for table in "$@"; do
  koncli waitgroup add tables "map-$table-$run" --run "$run"
done
for table in "$@"; do
  sed "s/friday/$run/; s/orders/$table/" map.yaml | kubectl apply -f -
done
sed "s/friday/$run/" reduce.yaml | kubectl apply -f -

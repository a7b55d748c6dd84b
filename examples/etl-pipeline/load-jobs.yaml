# load-jobs.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: load-warehouse
  labels:
    pipeline: etl-demo
    stage: load
spec:
  activeDeadlineSeconds: 3600
  backoffLimit: 3
  template:
    metadata:
      labels:
        pipeline: etl-demo
        stage: load
    spec:
      initContainers:
      - name: wait-transform
        image: ghcr.io/konductor/koncli:0.10.0
        command:
        - koncli
        - barrier
        - wait
        - transform-complete
        - --timeout=1h
      - name: acquire-load-permit
        image: ghcr.io/konductor/koncli:0.10.0
        command:
        - koncli
        - semaphore
        - acquire
        - load-concurrency
        - --wait
        - --ttl=30m
      containers:
      - name: loader
        image: my-registry/data-loader:v1.0
        env:
        - name: TARGET_DB
          value: "warehouse"
        command:
        - /bin/sh
        - -c
        - |
          set -e
          echo "All transforms complete, loading to warehouse..."

          # Load transformed data
          load-data \
            --source=/data/customer-orders-transformed.json \
            --target=warehouse \
            --table=customer_orders

          echo "Warehouse load complete, releasing permit"
          koncli semaphore release load-concurrency
        volumeMounts:
        - name: data-volume
          mountPath: /data
      volumes:
      - name: data-volume
        persistentVolumeClaim:
          claimName: etl-data-pvc
      restartPolicy: Never
---
apiVersion: batch/v1
kind: Job
metadata:
  name: load-analytics
  labels:
    pipeline: etl-demo
    stage: load
spec:
  activeDeadlineSeconds: 3600
  backoffLimit: 3
  template:
    metadata:
      labels:
        pipeline: etl-demo
        stage: load
    spec:
      initContainers:
      - name: wait-transform
        image: ghcr.io/konductor/koncli:0.10.0
        command:
        - koncli
        - barrier
        - wait
        - transform-complete
        - --timeout=1h
      - name: acquire-load-permit
        image: ghcr.io/konductor/koncli:0.10.0
        command:
        - koncli
        - semaphore
        - acquire
        - load-concurrency
        - --wait
        - --ttl=30m
      containers:
      - name: loader
        image: my-registry/data-loader:v1.0
        env:
        - name: TARGET_DB
          value: "warehouse"
        command:
        - /bin/sh
        - -c
        - |
          set -e
          echo "All transforms complete, loading analytics tables..."

          # Load transformed data
          load-data \
            --source=/data/product-performance-transformed.json \
            --target=warehouse \
            --table=product_performance

          load-data \
            --source=/data/customer-activity-transformed.json \
            --target=warehouse \
            --table=customer_activity

          echo "Analytics load complete, releasing permit"
          koncli semaphore release load-concurrency
        volumeMounts:
        - name: data-volume
          mountPath: /data
      volumes:
      - name: data-volume
        persistentVolumeClaim:
          claimName: etl-data-pvc
      restartPolicy: Never

# Each load starts when all transforms are done and it has acquired a permit. It holds the permit
# while it runs.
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
      annotations:
        konductor.io/wait-barrier: transform-complete
        konductor.io/wait-timeout: 1h
        konductor.io/acquire-semaphore: load-concurrency
    spec:
      containers:
      - name: loader
        image: my-registry/data-loader:v1.0
        env:
        - name: TARGET_DB
          value: warehouse
        command:
        - load-data
        - --source=/data/customer-orders-transformed.json
        - --target=warehouse
        - --table=customer_orders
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
      annotations:
        konductor.io/wait-barrier: transform-complete
        konductor.io/wait-timeout: 1h
        konductor.io/acquire-semaphore: load-concurrency
    spec:
      containers:
      - name: loader
        image: my-registry/data-loader:v1.0
        env:
        - name: TARGET_DB
          value: warehouse
        command:
        - /bin/sh
        - -ec
        - |
          load-data --source=/data/product-performance-transformed.json --target=warehouse --table=product_performance
          load-data --source=/data/customer-activity-transformed.json --target=warehouse --table=customer_activity
        volumeMounts:
        - name: data-volume
          mountPath: /data
      volumes:
      - name: data-volume
        persistentVolumeClaim:
          claimName: etl-data-pvc
      restartPolicy: Never

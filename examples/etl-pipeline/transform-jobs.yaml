# transform-jobs.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: transform-customer-orders
  labels:
    pipeline: etl-demo
    stage: transform
spec:
  activeDeadlineSeconds: 10800
  backoffLimit: 3
  template:
    metadata:
      labels:
        pipeline: etl-demo
        stage: transform
    spec:
      initContainers:
      - name: wait-extract
        image: ghcr.io/konductor/koncli:0.10.0
        command:
        - koncli
        - barrier
        - wait
        - extract-complete
        - --timeout=2h
      containers:
      - name: transformer
        image: my-registry/data-transformer:v1.0
        env:
        - name: TRANSFORM_TYPE
          value: "customer-orders"
        command:
        - /bin/sh
        - -c
        - |
          set -e
          echo "All extracts complete, starting customer-order transformation..."

          # Join customer and order data
          transform-data \
            --input-customers=/data/customers.json \
            --input-orders=/data/orders.json \
            --output=/data/customer-orders-transformed.json

          echo "Customer-order transformation complete, signaling barrier"
          koncli barrier arrive transform-complete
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
  name: transform-product-performance
  labels:
    pipeline: etl-demo
    stage: transform
spec:
  activeDeadlineSeconds: 10800
  backoffLimit: 3
  template:
    metadata:
      labels:
        pipeline: etl-demo
        stage: transform
    spec:
      initContainers:
      - name: wait-extract
        image: ghcr.io/konductor/koncli:0.10.0
        command:
        - koncli
        - barrier
        - wait
        - extract-complete
        - --timeout=2h
      containers:
      - name: transformer
        image: my-registry/data-transformer:v1.0
        env:
        - name: TRANSFORM_TYPE
          value: "product-performance"
        command:
        - /bin/sh
        - -c
        - |
          set -e
          echo "All extracts complete, starting product-performance transformation..."

          # Sum up each product's sales and stock
          transform-data \
            --input-products=/data/products.json \
            --input-orders=/data/orders.json \
            --input-inventory=/data/inventory.json \
            --output=/data/product-performance-transformed.json

          echo "Product-performance transformation complete, signaling barrier"
          koncli barrier arrive transform-complete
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
  name: transform-customer-activity
  labels:
    pipeline: etl-demo
    stage: transform
spec:
  activeDeadlineSeconds: 10800
  backoffLimit: 3
  template:
    metadata:
      labels:
        pipeline: etl-demo
        stage: transform
    spec:
      initContainers:
      - name: wait-extract
        image: ghcr.io/konductor/koncli:0.10.0
        command:
        - koncli
        - barrier
        - wait
        - extract-complete
        - --timeout=2h
      containers:
      - name: transformer
        image: my-registry/data-transformer:v1.0
        env:
        - name: TRANSFORM_TYPE
          value: "customer-activity"
        command:
        - /bin/sh
        - -c
        - |
          set -e
          echo "All extracts complete, starting customer-activity transformation..."

          # Count what each customer looked at and bought
          transform-data \
            --input-customers=/data/customers.json \
            --input-analytics=/data/analytics.json \
            --output=/data/customer-activity-transformed.json

          echo "Customer-activity transformation complete, signaling barrier"
          koncli barrier arrive transform-complete
        volumeMounts:
        - name: data-volume
          mountPath: /data
      volumes:
      - name: data-volume
        persistentVolumeClaim:
          claimName: etl-data-pvc
      restartPolicy: Never

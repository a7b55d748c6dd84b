# Konductor and a namespace for the reader. The label lets `make tutorial` recognise its own installation.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../deploy, namespace.yaml]
patches:
- patch: |
    apiVersion: v1
    kind: Namespace
    metadata:
      name: konductor-system
      labels: {app.kubernetes.io/managed-by: konductor-tutorial}

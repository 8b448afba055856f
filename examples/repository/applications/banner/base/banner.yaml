apiVersion: v1
kind: ConfigMap
metadata:
  name: banner
data:
  greeting: Hello
  cluster: ${CLUSTER}

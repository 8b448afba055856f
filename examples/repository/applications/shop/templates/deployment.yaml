apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      containers:
        - name: shop
          image: {{ printf "%s/shop:%s" .Values.registry .Values.tag | quote }}
          env:
            - {name: HOST, value: {{ .Values.host | quote }}}

apiVersion: v1
kind: Service
metadata:
  name: solar-controller-webhook
  namespace: solar-system
spec:
  selector:
    app.kubernetes.io/name: solar-controller
  ports:
    - name: webhook
      port: 8083
      targetPort: webhook

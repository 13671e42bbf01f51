apiVersion: v1
kind: Secret
metadata:
  name: orders
stringData:
  POSTGRES_PASSWORD: example
  DATABASE_URL: postgresql://postgres:example@db/postgres
  REDIS_URL: redis://queue/0
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
spec:
  replicas: 2
  selector:
    matchLabels: {app: api}
  template:
    metadata:
      labels: {app: api}
    spec:
      containers:
      - name: api
        image: orders/api:1
        envFrom:
        - secretRef: {name: orders}
        ports:
        - containerPort: 8000
        readinessProbe:
          tcpSocket: {port: 8000}
          periodSeconds: 1
        lifecycle:
          preStop:
            sleep: {seconds: 3}
---
apiVersion: v1
kind: Service
metadata:
  name: api
spec:
  selector: {app: api}
  ports:
  - {port: 80, targetPort: 8000}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  selector:
    matchLabels: {app: worker}
  template:
    metadata:
      labels: {app: worker}
    spec:
      containers:
      - name: worker
        image: orders/worker:1
        envFrom:
        - secretRef: {name: orders}

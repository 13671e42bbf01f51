apiVersion: v1
kind: Service
metadata:
  name: db
spec:
  selector: {app: db}
  ports:
  - port: 5432
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: db
spec:
  selector:
    matchLabels: {app: db}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 1Gi}
  template:
    metadata:
      labels: {app: db}
    spec:
      containers:
      - name: db
        image: postgres:15
        ports:
        - containerPort: 5432
        volumeMounts:
        - {name: data, mountPath: /data}
        envFrom:
        - secretRef: {name: orders}
        env:
        - {name: PGDATA, value: /data/postgres}
        readinessProbe:
          exec:
            command: [pg_isready, -h, 127.0.0.1]
          periodSeconds: 2
          timeoutSeconds: 10
---
apiVersion: batch/v1
kind: Job
metadata:
  name: schema
spec:
  template:
    spec:
      restartPolicy: OnFailure
      containers:
      - name: schema
        image: postgres:15
        envFrom:
        - secretRef: {name: orders}
        command:
        - sh
        - -c
        - |
          until pg_isready -d "$DATABASE_URL"; do sleep 1; done
          psql "$DATABASE_URL" -c 'CREATE TABLE IF NOT EXISTS orders (name text PRIMARY KEY, state text)'

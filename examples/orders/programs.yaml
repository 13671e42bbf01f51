# Install Postgres, Redis, and the packages fastapi, psycopg and redis. Then, in this directory:
#   kube up -f k8s --programs programs.yaml --data-dir data
# The pods run in containers, which need Linux, crun and conmon. Elsewhere, add --runtime simulated.
orders/api: api:app
orders/worker: worker:main()
postgres: postgres
redis: redis-server

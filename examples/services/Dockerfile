# README.md says how to put kube-actors into wheels/.
FROM python:3.15-slim
COPY wheels /wheels
RUN pip install --no-cache-dir /wheels/*.whl
WORKDIR /app
COPY shop.py .
ENTRYPOINT ["kube", "program", "shop:run"]

# README.md says how to put kube-actors into wheels/.
FROM python:3.15-slim
COPY wheels /wheels
RUN pip install --no-cache-dir /wheels/*.whl
WORKDIR /app
COPY websites.py .
USER 65532:65532
ENTRYPOINT ["python", "websites.py"]

"""The web page of ``kube up --dashboard``. The ``page`` directory holds its static files."""

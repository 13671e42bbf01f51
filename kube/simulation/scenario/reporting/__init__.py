"""Presents a result: the verdict, the summary for the terminal, and the HTML report. Pure."""

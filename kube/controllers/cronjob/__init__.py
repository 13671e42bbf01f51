"""The CronJob controller, which starts Jobs on a schedule. ``schedule`` computes the times, and
``controller`` performs the writes.
"""

"""The Airflow recipe and provider, with the real Airflow of `make tool-airflow`."""

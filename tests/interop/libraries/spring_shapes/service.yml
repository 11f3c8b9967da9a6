billing:
  topics:
    - orders
  retries: 3

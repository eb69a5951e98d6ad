# A continuous query over the events of the orders. JSON has integers of 64 bits as text.
kind: Source
name: shop
spec: {kind: Catalyst, properties: {stream: shop, label: orders}}
---
kind: ContinuousQuery
name: revenue
spec:
  query: |
    MATCH (o:orders)
    RETURN o.customer AS customer, count(o) AS orders, sum(toInteger(o.total.cents)) AS cents
  sources: {subscriptions: [{id: shop}]}

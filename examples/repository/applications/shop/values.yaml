registry: localhost
tag: "1.4"
replicas: 2
host: shop.example.org

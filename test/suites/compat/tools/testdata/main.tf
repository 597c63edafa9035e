terraform {
  required_providers {
    kafka = { source = "mongey/kafka" }
  }
}

variable "bootstrap" { type = list(string) }
variable "ca" { type = string }
variable "mechanism" { type = string }
variable "user" { type = string }
variable "password" { type = string }

variable "partitions" { type = number }
variable "replicas" { type = number }
variable "settings" { type = map(string) }
variable "rate" { type = number }
variable "shop_password" { type = string }

provider "kafka" {
  bootstrap_servers = var.bootstrap
  ca_cert           = file(var.ca)
  sasl_mechanism    = var.mechanism
  sasl_username     = var.user
  sasl_password     = var.password
  timeout           = 60
}

resource "kafka_topic" "all" {
  name               = "all-settings"
  partitions         = var.partitions
  replication_factor = var.replicas
  config             = var.settings
}

resource "kafka_topic" "orders" {
  name               = "shop.orders"
  partitions         = var.partitions
  replication_factor = var.replicas
}

resource "kafka_user_scram_credential" "shop" {
  for_each         = toset(["SCRAM-SHA-256", "SCRAM-SHA-512"])
  username         = "shop"
  scram_mechanism  = each.key
  scram_iterations = 8192
  password         = var.shop_password
}

resource "kafka_acl" "shop" {
  for_each = {
    write   = ["Topic", "shop.", "Prefixed", "Write", "Allow"]
    read    = ["Group", "shop", "Literal", "Read", "Allow"]
    txn     = ["TransactionalID", "*", "Literal", "All", "Allow"]
    cluster = ["Cluster", "kafka-cluster", "Literal", "Alter", "Deny"]
  }
  acl_principal                = "User:shop"
  acl_host                     = "*"
  resource_type                = each.value[0]
  resource_name                = each.value[1]
  resource_pattern_type_filter = each.value[2]
  acl_operation                = each.value[3]
  acl_permission_type          = each.value[4]
}

resource "kafka_quota" "client" {
  for_each    = { user = "shop", client-id = "till" }
  entity_type = each.key
  entity_name = each.value
  config = {
    producer_byte_rate       = var.rate
    consumer_byte_rate       = var.rate
    request_percentage       = 150.5
    controller_mutation_rate = 100
  }
}

resource "kafka_quota" "default" {
  entity_type = "user"
  config      = { consumer_byte_rate = var.rate }
}

resource "kafka_quota" "address" {
  entity_type = "ip"
  entity_name = "127.0.0.9"
  config      = { connection_creation_rate = 50 }
}

data "kafka_topics" "present" {
  depends_on = [kafka_topic.orders]
}

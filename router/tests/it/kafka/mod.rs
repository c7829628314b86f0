//! Tests the Kafka listener over real TCP connections.

mod access;
mod amplification;
mod bucket;
mod client;
mod configs;
mod connection;
mod consumer;
mod fetch;
mod listeners;
mod login;
mod permissions;
mod produce;
mod steering;
mod subjects;
mod tokens;
mod trouble;

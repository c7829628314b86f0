"""Tests the Kafka listener with real clients, with their own tests, and against Apache Kafka.

    ONLY="0011 0030"      runs only these of the tests of librdkafka, kafka-python or franz-go
    SEEDS="7 100-199"     runs these sequences of the differential test
    BOOTSTRAP=HOST:PORT   gives another server to the tests with the parameter `calm`. What fails
                          with Apache Kafka too is no fault of Seamlog. The tests of compacted
                          topics and of the outcomes of transactions need `seam`, and cannot use it.
"""

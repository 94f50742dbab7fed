"""Copies a topic with Spark Structured Streaming and converts the values to upper case.

Usage: upper_case.py BOOTSTRAP INPUT OUTPUT DIR JARS, where JARS is the directory of Spark's Kafka connector.
"""

import sys
from glob import glob

from pyspark.sql import SparkSession

bootstrap, source, sink, directory, jars = sys.argv[1:]
spark = (
    SparkSession.builder.master("local[2]")
    .config("spark.jars", ",".join(glob(jars + "/*.jar")))
    .config("spark.driver.host", "127.0.0.1")
    .config("spark.local.dir", directory)
    .config("spark.ui.enabled", "false")
    .getOrCreate()
)
(
    spark.readStream.format("kafka")
    .option("kafka.bootstrap.servers", bootstrap)
    .option("subscribe", source)
    .option("startingOffsets", "earliest")
    .load()
    .selectExpr("key", "upper(cast(value as string)) as value")
    .writeStream.format("kafka")
    .option("kafka.bootstrap.servers", bootstrap)
    .option("topic", sink)
    .option("checkpointLocation", directory + "/checkpoints")
    .start()
    .awaitTermination()
)

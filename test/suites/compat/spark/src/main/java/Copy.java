import org.apache.spark.sql.SparkSession;

/** Copies the topic "in" to "out" until it is killed. Arguments: bootstrap, directory of the checkpoint. */
public class Copy {
  public static void main(String[] args) throws Exception {
    SparkSession spark = SparkSession.builder().master("local[2]")
        .config("spark.log.level", "WARN")
        .config("spark.ui.enabled", false)
        .getOrCreate();

    spark.readStream().format("kafka")
        .option("kafka.bootstrap.servers", args[0])
        .option("subscribe", "in")
        .option("startingOffsets", "earliest")
        .option("maxOffsetsPerTrigger", 500) // so that the node is killed between the batches of a round
        .load()
        .select("key", "value")
        .writeStream().format("kafka")
        .option("kafka.bootstrap.servers", args[0])
        .option("topic", "out")
        .option("checkpointLocation", args[1])
        .start()
        .awaitTermination();
  }
}

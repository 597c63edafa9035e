package chronik.junit;

import java.util.Map;

/** Selects the node of a fault. */
public final class Target {
  final Map<String, Object> parameters;

  private Target(Map<String, Object> parameters) {
    this.parameters = parameters;
  }

  /** The node with this id, from 1 on. */
  public static Target node(int id) {
    return new Target(Map.of("node", id));
  }

  /** The leader of partition 0 of a topic. */
  public static Target leader(String topic) {
    return leader(topic, 0);
  }

  /** The leader of a partition. */
  public static Target leader(String topic, int partition) {
    return new Target(Map.of("topic", topic, "partition", partition));
  }

  /** The coordinator of a group. */
  public static Target coordinator(String group) {
    return new Target(Map.of("group", group));
  }
}

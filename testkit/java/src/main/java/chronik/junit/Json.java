package chronik.junit;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * Reads the JSON that Chronik writes, which has no whitespace. A library could conflict with those of the application.
 * Numbers, true, false and null stay strings.
 */
final class Json {
  private final String text;
  private int at;

  private Json(String text) {
    this.text = text;
  }

  /** Throws an IllegalArgumentException unless the text begins with an object. */
  static Map<?, ?> object(String text) {
    try {
      return (Map<?, ?>) new Json(text).value();
    } catch (IndexOutOfBoundsException | ClassCastException e) {
      throw new IllegalArgumentException("not a JSON object: " + text, e);
    }
  }

  private Object value() {
    if (skip('"')) return string();
    if (skip('[')) {
      var list = new ArrayList<Object>();
      for (; !skip(']'); skip(',')) list.add(value());
      return list;
    }
    if (skip('{')) {
      var map = new LinkedHashMap<Object, Object>();
      for (; !skip('}'); skip(',')) {
        var key = value();
        skip(':');
        map.put(key, value());
      }
      return map;
    }
    int from = at++;
    while (",]}".indexOf(text.charAt(at)) < 0) at++;
    return text.substring(from, at);
  }

  private String string() {
    var out = new StringBuilder();
    while (!skip('"')) {
      if (!skip('\\')) {
        out.append(text.charAt(at++));
      } else if (skip('u')) {
        out.append((char) Integer.parseInt(text, at, at + 4, 16));
        at += 4;
      } else {
        out.append("\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(text.charAt(at++))));
      }
    }
    return out.toString();
  }

  private boolean skip(char c) {
    boolean found = text.charAt(at) == c;
    if (found) at++;
    return found;
  }
}

package chronik.junit;

/** Chronik has refused something, or has failed. The text is Chronik's own message. */
public final class ChronikException extends RuntimeException {
  private static final long serialVersionUID = 1;

  ChronikException(String message) {
    super(message);
  }

  ChronikException(String message, Exception cause) {
    super(message + ": " + cause, cause);
  }
}

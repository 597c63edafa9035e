/** Chronik has refused something, or has failed. The text is Chronik's own message. */
export class ChronikError extends Error {
  override name = "ChronikError";
}

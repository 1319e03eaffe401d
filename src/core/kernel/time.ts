/** Host time: integer milliseconds since the epoch, never decreasing on one host. */
export type Millis = number;
/**
 * A reading of the monotonic clock in milliseconds. Only differences are meaningful. Leases are
 * timed with it.
 */
export type MonotonicMillis = number;

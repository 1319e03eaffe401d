/**
 * The errors that callers can catch. Each has a stable `code` and says whether the same call can
 * succeed later.
 */

/**
 * The base class of Skein's errors. Branch on the class or on `code`; the wording of `message` may
 * change.
 */
export class SkeinError extends Error {
  override readonly name: string = 'SkeinError';
  /** A stable identifier of the kind of failure, such as `invalid-data`. */
  readonly code: string;
  /** Whether the same call can succeed later without a change. */
  readonly retryable: boolean;

  constructor(
    code: string,
    message: string,
    options: { readonly retryable?: boolean; readonly cause?: unknown } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.retryable = options.retryable ?? false;
  }

  /**
   * Makes `instanceof SkeinError` true for an `InvalidOptionError` too, which cannot extend this
   * class because it extends `TypeError`.
   */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return (
      super[Symbol.hasInstance](value) ||
      (this === SkeinError && value instanceof InvalidOptionError)
    );
  }
}

/**
 * An option or argument is missing, unknown or invalid. It is both a `SkeinError` and a
 * `TypeError`.
 */
export class InvalidOptionError extends TypeError implements SkeinError {
  override readonly name: string = 'InvalidOptionError';
  /** Always `invalid-option`. */
  readonly code: string = 'invalid-option';
  /** Always false. */
  readonly retryable: boolean = false;
}

/** What is wrong with one field of a value, in words for the person who typed it. */
export interface FieldError {
  /** A JSON Pointer, such as `/items/0/price`. `/` is the value itself. */
  readonly path: string;
  /** Such as "must not be empty". */
  readonly problem: string;
}

/** A value is not JSON, or violates its contract. */
export class InvalidDataError extends SkeinError {
  override readonly name: string = 'InvalidDataError';
  /** Where the first problem is, such as `/items/0/price`. `/` is the value itself. */
  readonly path: string;
  /** @internal The fields that violate the contract, for a form to show. */
  readonly fields: readonly FieldError[];

  constructor(
    message: string,
    options: {
      readonly path?: string;
      readonly fields?: readonly FieldError[];
      readonly cause?: unknown;
    } = {},
  ) {
    super('invalid-data', message, options);
    this.path = options.path ?? '/';
    this.fields = options.fields ?? [];
  }
}

/** A value is larger than its limit. Nothing was stored. */
export class PayloadTooLargeError extends SkeinError {
  override readonly name: string = 'PayloadTooLargeError';
  /** The limit, in bytes of JSON. */
  readonly limit: number;

  constructor(what: string, limit: number) {
    super(
      'payload-too-large',
      `${what} exceeds the limit of ${limit} bytes of JSON: store it elsewhere and pass a reference`,
    );
    this.limit = limit;
  }
}

/** A queue or table is full. Try again later. */
export class OverloadedError extends SkeinError {
  override readonly name: string = 'OverloadedError';

  constructor(message: string, options: ErrorOptions = {}) {
    super('overloaded', message, { ...options, retryable: true });
  }
}

/** The flow, fleet, host or memory is closed, or closed before the call completed. */
export class ClosedError extends SkeinError {
  override readonly name: string = 'ClosedError';

  constructor(message: string, options: ErrorOptions = {}) {
    super('closed', message, options);
  }
}

/** Reading or writing the state directory failed. Only `disk-full` is retryable. */
export class StorageError extends SkeinError {
  override readonly name: string = 'StorageError';

  constructor(
    message: string,
    options: ErrorOptions & {
      readonly code?: 'storage' | 'disk-full' | 'blob-missing' | 'blob-damaged';
    } = {},
  ) {
    const code = options.code ?? (isDiskFull(options.cause) ? 'disk-full' : 'storage');
    super(code, message, { cause: options.cause, retryable: code === 'disk-full' });
  }
}

/** The message or call was cancelled. */
export class CancelledError extends SkeinError {
  override readonly name: string = 'CancelledError';

  constructor(message: string, options: ErrorOptions = {}) {
    super('cancelled', message, options);
  }
}

/** The message whose result was awaited became a dead letter. */
export class MessageFailedError extends SkeinError {
  override readonly name: string = 'MessageFailedError';
  /** Why it failed, such as `timed-out` or `denied`, or null if that is not known. */
  readonly reason: string | null;

  constructor(message: string, options: ErrorOptions & { readonly reason?: string } = {}) {
    super('message-failed', message, options);
    this.reason = options.reason ?? null;
  }
}

/** A deadline passed. The work may still complete. */
export class TimeoutError extends SkeinError {
  override readonly name: string = 'TimeoutError';

  constructor(message: string, options: ErrorOptions = {}) {
    super('timeout', message, { ...options, retryable: true });
  }
}

/** A handler's code no longer matches the steps that are stored for a message. */
export class NonDeterminismError extends SkeinError {
  override readonly name: string = 'NonDeterminismError';

  constructor(message: string, options: ErrorOptions = {}) {
    super('non-determinism', message, options);
  }
}

/** An error as logs, dead letters and timelines show it. */
export type ErrorInfo = {
  /** Its `name`, or the name of its class if that is more specific. */
  readonly name: string;
  readonly message: string;
  readonly stack?: string;
  readonly cause?: ErrorInfo;
};

/** The message of anything that was thrown. Never throws, unlike `String(thrown)`. */
export function errorMessage(thrown: unknown): string {
  try {
    const message = (thrown as { readonly message?: unknown } | null | undefined)?.message;
    if (typeof message === 'string') return message;
    return typeof thrown === 'object' && thrown !== null
      ? JSON.stringify(thrown).slice(0, 1000)
      : String(thrown);
  } catch {
    return 'a value that cannot be printed was thrown';
  }
}

/**
 * The error codes for a full disk, as the operating system, a host's store and `StorageError`
 * report it.
 */
const DISK_FULL: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT', 'full', 'disk-full']);

function isDiskFull(cause: unknown): boolean {
  return DISK_FULL.has((cause as { readonly code?: unknown } | null | undefined)?.code);
}

/**
 * Throw this from a handler to make the message a dead letter immediately. Any other error is
 * retried.
 *
 * @example
 * if (order.quantity === 0) throw new NonRetryableError('the order is empty');
 */
export class NonRetryableError extends SkeinError {
  override readonly name: string = 'NonRetryableError';

  constructor(message = '', options: ErrorOptions = {}) {
    super('non-retryable', message, options);
  }
}

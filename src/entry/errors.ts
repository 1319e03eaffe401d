/** The error classes, which every entry point exports. */

// # Errors
export {
  SkeinError,
  InvalidOptionError,
  InvalidDataError,
  PayloadTooLargeError,
  OverloadedError,
  ClosedError,
  StorageError,
  CancelledError,
  MessageFailedError,
  TimeoutError,
  NonDeterminismError,
} from '../core/kernel/errors.ts';

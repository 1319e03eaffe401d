/**
 * A problem with a file or an option that the user can fix. The command prints its message without
 * a stack trace.
 */
export class InputError extends Error {
  /** 2 for bad input and 4 for something missing, as for `skein` itself. */
  readonly exitCode: 2 | 4;

  constructor(message: string, exitCode: 2 | 4 = 2) {
    super(message);
    this.exitCode = exitCode;
  }
}

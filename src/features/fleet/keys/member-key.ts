/**
 * The key of a remote member through all its connections: it is rotated when it is due, or on
 * request.
 */
import { errorMessage, SkeinError } from '../../../core/kernel/errors.ts';
import type { SigningKey } from './signing-key.ts';

const RETRY_ROTATION_MS = 3_600_000;

export class MemberKey {
  current: SigningKey;
  /** Called after a rotation, so that the open connection presents the new key. */
  onRotated: () => void = () => {};
  readonly #report: (error: Error) => void;
  /** The calls of `rotate` that wait for a node. */
  readonly #waiting: PromiseWithResolvers<void>[] = [];
  #changing: Promise<unknown> = Promise.resolve();
  #checkAt = 0;

  constructor(key: SigningKey, report: (error: Error) => void) {
    this.current = key;
    this.#report = report;
  }

  /** Reads the storage again, which another process may share. */
  reload(): Promise<void> {
    return this.#change((key) => key.reload());
  }

  /** Resolves once a node has accepted the new key. */
  async rotate(): Promise<void> {
    await this.#change(async (key) => (await key.reload()).rotate());
    const accepted = Promise.withResolvers<void>();
    this.#waiting.push(accepted);
    this.onRotated();
    return accepted.promise;
  }

  /** If the rotation fails, the old key stays in use. */
  rotateIfDue(): void {
    if (!this.current.isDue || Date.now() < this.#checkAt) return;
    this.#checkAt = Date.now() + RETRY_ROTATION_MS;
    this.#change(async (key) => (key.isDue ? key.rotate() : key)).then(
      () => this.onRotated(),
      (cause: unknown) =>
        this.#report(
          new Error(`the member's key was not rotated: ${errorMessage(cause)}`, { cause }),
        ),
    );
  }

  accepted(publicKey: string): void {
    if (publicKey === this.current.publicKey) {
      for (const { resolve } of this.#waiting.splice(0)) resolve();
    }
  }

  close(): void {
    const fail = (): void => {
      for (const { reject } of this.#waiting.splice(0)) {
        reject(
          new SkeinError('closed', 'the members left before a node had accepted their new key'),
        );
      }
    };
    this.onRotated = fail;
    fail();
  }

  #change(next: (key: SigningKey) => Promise<SigningKey>): Promise<void> {
    const done = this.#changing.then(async () => void (this.current = await next(this.current)));
    this.#changing = done.catch(() => {});
    return done;
  }
}

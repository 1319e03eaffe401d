/** What a sender decides about one message apart from its data: its chosen id, its attributes, when it starts and its priority. */

/** Values by which `find` selects messages. */
export type Attributes = Readonly<Record<string, string | number | boolean>>;

export interface InputOptions {
  /** The id that the sender chose. The message's own id is derived from it. */
  readonly name?: string;
  readonly attributes?: Attributes;
  readonly delayMs?: number;
  /** A time on the wall clock. */
  readonly at?: number;
  readonly priority?: number;
  /** Of the message in another fleet that has called this one. */
  readonly user?: string;
  /** Of a handler's gather: the agent that asks, and the only one that is asked. */
  readonly from?: string;
  readonly to?: string;
}

/** The options travel in the envelope's subject, so that they are committed with the message and share its idempotency key. */
const PREFIX = 'with:';

export function subjectWith(options: InputOptions): string {
  return PREFIX + JSON.stringify(options);
}

export function optionsIn(subject: string): InputOptions | undefined {
  return subject.startsWith(PREFIX) ? (JSON.parse(subject.slice(PREFIX.length)) as InputOptions) : undefined;
}

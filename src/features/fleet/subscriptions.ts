/**
 * Durable subscriptions: consuming a fleet's output log from a stored cursor, in the fleet's
 * process or in another.
 */
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  SkeinError,
} from '../../core/kernel/index.ts';
import { aContract, type Contract, type DataOf } from '../../core/protocol/index.ts';
import type { FlowOutput } from './engine/index.ts';

/**
 * The code with which a node refuses a cursor from before a failover, after which numbers may be
 * used again.
 */
export const CURSOR_OUTDATED = 'cursor-outdated';

const aSubscriptionName = is.matching(
  /^[\w.-]{1,128}$/,
  'at most 128 letters, digits, ".", "-" and "_"',
);

/** The options of `subscribe`. */
export interface SubscribeOptions<C extends Contract = Contract> {
  /**
   * The fleet stores a cursor under this name, and keeps the outputs after it until `unsubscribe`.
   * Use one consumer per name: several would each receive the same outputs.
   */
  readonly name: string;
  /** The outputs to receive. Default: all. */
  readonly contracts?: readonly C[];
  /**
   * Moves the cursor to the `earliest` stored output, or past the `latest`. Default: the stored
   * cursor, or `earliest` for a new name.
   */
  readonly from?: 'earliest' | 'latest';
  /** Whether to wait for further outputs once the log is consumed. Default: true. */
  readonly follow?: boolean;
  /** Ends the subscription. */
  readonly signal?: AbortSignal;
}

/** Receives the data of one output, and the output with its number and headers. */
export type Subscriber<C extends Contract = Contract> = (
  data: DataOf<C>,
  output: FlowOutput,
) => unknown;

/**
 * An output in the log. Outputs are numbered consecutively, so a gap normally means that the
 * consumer has missed outputs that expired. But erasure leaves gaps too, which are harmless.
 *
 * In a page with gaps, each output has `follows`: the number that the consumer's cursor must have
 * reached for no expired output to have been missed. Without `follows`, that is the output's own
 * number minus one.
 */
export type LoggedOutput = FlowOutput & { readonly follows?: number };

/** A fleet's output log and cursors. */
export interface OutputLog {
  /** The types of the contracts that the log receives. */
  readonly types: readonly string[];
  /** Creates or moves the cursor as `SubscribeOptions.from` describes, and returns it. */
  start(name: string, from: SubscribeOptions['from']): Promise<number>;
  /** Reads the outputs after a number. With `wait`, it long-polls briefly if there are none yet. */
  read(after: number, wait: boolean, signal?: AbortSignal): Promise<readonly LoggedOutput[]>;
  acknowledge(name: string, number: number): Promise<void>;
  /** Deletes a cursor, and returns whether it existed. */
  unsubscribe(name: string): Promise<boolean>;
}

/** Validates the name, and deletes that subscription. */
export async function unsubscribe(log: OutputLog, name: string): Promise<boolean> {
  checkArgument('unsubscribe', 'name', name, aSubscriptionName);
  return log.unsubscribe(name);
}

/** Validates a caller's arguments and consumes the log. */
export async function subscribe<C extends Contract>(
  log: OutputLog,
  options: SubscribeOptions<C>,
  subscriber: Subscriber<C>,
): Promise<void> {
  checkOptions<SubscribeOptions>('subscribe', options, {
    name: is.required(is.anything),
    contracts: is.listOf(aContract, 1),
    from: is.oneOf('earliest', 'latest'),
    follow: is.boolean,
    signal: is.rule('an AbortSignal', (value) => value instanceof AbortSignal),
  });
  checkArgument('subscribe', 'subscriber', subscriber, is.function);
  const types = options.contracts?.map(({ type }) => type) ?? null;
  return consume(log, options, types, (output) =>
    subscriber(output.message.data as DataOf<C>, output),
  );
}

/**
 * Passes each output of these types (or of any, if `types` is null) to `receive`. It stores the
 * cursor after each page, and before it rethrows an error.
 */
export async function consume(
  log: OutputLog,
  { name, from, follow = true, signal }: Omit<SubscribeOptions, 'contracts'>,
  types: readonly string[] | null,
  receive: (output: FlowOutput) => unknown,
): Promise<void> {
  checkArgument('subscribe', 'name', name, aSubscriptionName);
  const unknown = types?.find((type) => !log.types.includes(type));
  if (unknown !== undefined) {
    throw new InvalidOptionError(
      `subscribe: ${unknown} is not an output of the fleet (${log.types.join(', ') || 'it has none'}); add it to "outputs" in fleet()`,
    );
  }
  for (let start = from; ; start = undefined) {
    try {
      return await consumeFrom(
        await log.start(name, start),
        log,
        { name, follow, signal },
        types,
        receive,
      );
    } catch (error) {
      if (!(error instanceof SkeinError && error.code === CURSOR_OUTDATED)) throw error;
    }
  }
}

async function consumeFrom(
  start: number,
  log: OutputLog,
  {
    name,
    follow,
    signal,
  }: { readonly name: string; readonly follow: boolean; readonly signal: AbortSignal | undefined },
  types: readonly string[] | null,
  receive: (output: FlowOutput) => unknown,
): Promise<void> {
  const isEnded = (): boolean => signal?.aborted === true;
  let cursor = start;
  while (!isEnded()) {
    const page = await log.read(cursor, follow, signal);
    if (page.length === 0 && !follow) return;
    const stored = cursor;
    try {
      for (const { follows, ...output } of page) {
        if (isEnded()) break;
        const before = follows ?? output.number - 1;
        if (before !== cursor) throw outputsExpiredError(name, cursor + 1, before);
        if (types?.includes(output.message.type) ?? true) await receive(output);
        cursor = output.number;
      }
    } catch (error) {
      // A failure here must not hide the subscriber's error.
      if (cursor > stored) await log.acknowledge(name, cursor).catch(() => {});
      throw error;
    }
    if (cursor > stored) await log.acknowledge(name, cursor);
  }
}

function outputsExpiredError(name: string, first: number, last: number): SkeinError {
  return new SkeinError(
    'outputs-expired',
    `outputs ${first} to ${last} were deleted before the subscription ${name} consumed them: subscribe from "earliest" to continue without them`,
  );
}

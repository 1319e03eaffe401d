/**
 * Publishes a fleet's output log to a sink. The cursor moves past an output once the broker has
 * stored it, or has refused it for good and the fleet has taken it as a `RefusedOutput`. Any other
 * failure ends the connection, and the output waits.
 */
import { getField, sha256Hex } from '../../../core/kernel/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import { choosePartitioner } from '../../../migrations/features/fleet/topics/partitioner.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import { askFlow } from '../engine/ask.ts';
import type { StartedFleet } from '../backend.ts';
import { connectorName } from '../names.ts';
import type { LoggedOutput } from '../subscriptions.ts';
import type { FleetDefinition } from '../types.ts';
import { copyUnlessErasing } from '../users/erasure-fence.ts';
import { askCursor } from '../ask.ts';
import { jetStreamPublisher } from './jetstream-sink.ts';
import { kafkaPublisher } from './kafka-sink.ts';
import { RefusedOutput, type RefusedOutputData } from './refused-output.ts';
import type { ConnectionContext } from './connection-context.ts';
import type { Partitioner, Publish, TopicConnection, Sink, SinkRecord } from './types.ts';

/** A sink, across its connections. */
export class SinkRunner {
  readonly #sink: Sink;
  readonly #name: string;
  readonly #fleet: StartedFleet;
  /**
   * The numbers of finished outputs, until the cursor passes them. One partition may fail while the
   * others store their records.
   */
  readonly #finished = new Set<number>();
  #partitioner: Partitioner | undefined;

  constructor(sink: Sink, name: string, fleet: StartedFleet) {
    this.#sink = sink;
    this.#name = name;
    this.#fleet = fleet;
  }

  /**
   * Counts the outputs after the cursor, of any contract. It needs no connection, so the lag also
   * grows during an outage.
   */
  async progress(): Promise<{ lag: number }> {
    const { host } = this.#fleet.methods;
    const { first, last } = (await askFlow(host, { ask: 'status' })).outputs;
    const cursor = Math.max((await askCursor(host, this.#name)) ?? 0, first - 1);
    // The cursor stays before erased outputs until another output follows them.
    const [next] = cursor < last ? await this.#fleet.methods.outputs(cursor, 1) : [];
    return { lag: next === undefined ? 0 : Math.max(0, last + 1 - next.number) };
  }

  /** Throws if the sink's options contradict what it has stored. */
  async prepare(
    context: Pick<ConnectionContext, 'name' | 'label' | 'fleet' | 'warn'>,
  ): Promise<void> {
    if ('kafka' in this.#sink) this.#partitioner ??= await choosePartitioner(this.#sink, context);
  }

  async run(connection: ConnectionContext): Promise<void> {
    const sink = this.#sink;
    const { name, signal } = connection;
    const { log } = this.#fleet;
    await this.prepare(connection);
    let cursor = await log.start(name, undefined);
    const publish = await openPublisher(sink, connection, this.#partitioner);
    while (!signal.aborted) {
      for (const number of this.#finished) if (number <= cursor) this.#finished.delete(number);
      const page = await log.read(cursor, true, signal);
      // Read again after a halt, during which outputs may have been erased.
      if (page.length > 0 && (await connection.waitWhileHalted())) continue;
      if (page.length > 0) await this.#publishPage(page, cursor, publish, connection);
      cursor = page.at(-1)?.number ?? cursor;
      connection.onHealthy();
    }
  }

  async #publishPage(
    page: readonly LoggedOutput[],
    cursor: number,
    publish: Publish,
    connection: ConnectionContext,
  ): Promise<void> {
    const { contract } = this.#sink;
    const { name, label } = connection;
    // The log keeps what a sink has not published, so there is a gap only if the fleet ran without
    // this sink.
    for (const [i, { number, follows = number - 1 }] of page.entries()) {
      const first = (page[i - 1]?.number ?? cursor) + 1;
      if (first > follows) continue;
      const problem = `${label} has a gap: outputs ${first} to ${follows} were deleted before they were published`;
      await this.#storeLetter(
        `gap/${name}/${sha256Hex(problem)}`,
        { sink: name, problem },
        connection,
      );
    }
    const isOpen = ({ number, message }: LoggedOutput): boolean =>
      message.type === contract.type && !this.#finished.has(number);
    const open = new Map(
      page.filter(isOpen).map((output) => [output.message.id as string, output]),
    );
    try {
      await publish(
        Array.from(open.values(), ({ message }) => toRecord(this.#sink, message)),
        {
          stored: ({ id }) => void this.#finished.add(open.get(id)!.number),
          refused: async ({ id }, reason) => {
            const { number, message } = open.get(id)!;
            const { type, data, traceparent, workId } = message;
            const output = {
              id,
              type,
              data,
              ...(workId && { workId }),
              ...(traceparent && { traceparent }),
            };
            const problem = `${label} could not publish output ${number}: ${reason}`;
            const letter = {
              sink: name,
              problem,
              output,
              ...(this.#partitioner && { partitioner: this.#partitioner }),
            };
            // The broker's answer may take long, and the letter must not bring back an output that
            // was erased meanwhile.
            const store = async (): Promise<void> => {
              const [stored] = await this.#fleet.methods.outputs(number - 1, 1);
              if (stored?.number === number) {
                await this.#storeLetter(`refused/${name}/${id}`, letter, connection, message);
              }
            };
            await (message.user === undefined
              ? store()
              : copyUnlessErasing(this.#fleet.directory, userHash(message.user), store));
            this.#finished.add(number);
          },
        },
      );
    } finally {
      const firstOpen = page.findIndex(isOpen);
      const passed = firstOpen < 0 ? page : page.slice(0, firstOpen);
      if (passed.length > 0) await this.#fleet.log.acknowledge(name, passed.at(-1)!.number);
    }
  }

  /** The letter belongs to the output's end user, so that an erasure finds it. */
  async #storeLetter(
    key: string,
    letter: RefusedOutputData,
    { warn }: ConnectionContext,
    output?: LoggedOutput['message'],
  ): Promise<void> {
    const { traceparent = '', user } = output ?? {};
    await this.#fleet.methods.send(RefusedOutput, letter, {
      key,
      onConflict: 'first',
      traceparent,
      ...(user !== undefined && { user }),
    });
    warn(`${letter.problem}: see skein dlq --agent skein-sink`);
  }
}

/**
 * Offers a refused output to its sink again, on a connection of its own. Throws `NonRetryableError`
 * unless the cause may pass.
 */
export async function republish(
  { name: fleet, sinks }: Pick<FleetDefinition, 'name' | 'sinks'>,
  { sink: name, problem, output, partitioner }: RefusedOutputData,
  aborted: AbortSignal,
): Promise<void> {
  if (output === undefined) throw new NonRetryableError(problem);
  const sink = sinks.find((one) => connectorName(fleet, 'sink', one) === name);
  if (sink === undefined) {
    throw new NonRetryableError(`${problem}. The fleet no longer has the sink ${name}`);
  }
  const closers: (() => Promise<unknown>)[] = [];
  const session = {
    name,
    defer: (close: () => Promise<unknown>) => void closers.push(close),
    fail() {},
  };
  try {
    const publish = await openPublisher(
      sink,
      session,
      ('kafka' in sink ? sink.partitioner : undefined) ?? partitioner,
    );
    aborted.throwIfAborted();
    await publish([toRecord(sink, output)], {
      stored() {},
      refused: () => Promise.reject(new NonRetryableError(problem)),
    });
  } finally {
    await Promise.allSettled(closers.map((close) => close()));
  }
}

function openPublisher(
  sink: Sink,
  session: Pick<TopicConnection, 'name' | 'defer' | 'fail'>,
  partitioner: Partitioner = 'kafka',
): Promise<Publish> {
  return 'kafka' in sink
    ? kafkaPublisher(sink, session, partitioner)
    : jetStreamPublisher(sink, session);
}

function toRecord(
  { contract: { orderingKey } }: Sink,
  {
    id,
    workId,
    type,
    data,
    traceparent,
  }: { id: string; workId?: string; type: string; data: unknown; traceparent?: string | undefined },
): SinkRecord {
  const key = (orderingKey === null ? null : getField(data, orderingKey)) ?? workId ?? id;
  const ids: Record<string, string> =
    workId === undefined ? { 'skein-id': id } : { 'skein-id': id, 'skein-work-id': workId };
  const headers = { 'skein-type': type, ...(traceparent && { traceparent }), ...ids };
  return {
    id,
    key: typeof key === 'string' ? key : JSON.stringify(key),
    value: JSON.stringify(data),
    headers,
  };
}

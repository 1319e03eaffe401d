/**
 * Moves records from a source (a Kafka topic, a NATS subject or another fleet) into a fleet, and from the fleet's output log to a
 * sink. The read position is stored only after the receiving side has made the records durable, so delivery is at least once. A
 * gap is a range of records that were deleted before they were read.
 */
import { isUtf8 } from 'node:buffer';
import { InvalidDataError, errorMessage, sha256Hex } from '../../../core/kernel/index.ts';
import type { FlowOutput } from '../../flow/index.ts';
import { acceptPayload } from '../../flow/payloads.ts';
import type { BackendContext, StartedFleet } from '../backend.ts';
import { encryptedFields } from '../cluster/security/fields.ts';
import { InvalidRecord } from '../compose.ts';
import { connectInHome } from '../client/connection.ts';
import { CURSOR_ACTOR } from '../core/index.ts';
import { consume, type OutputLog } from '../subscriptions.ts';
import { userFields } from '../users/methods.ts';
import { jetStreamPublisher, readJetStream } from './jetstream.ts';
import { kafkaPublisher, readKafka } from './kafka.ts';
import type { Deliver, Positions, ReportGap, Session, Sink, Source, TopicRecord } from './types.ts';

const CONNECT_MS = 2_000;
/** The text of a larger invalid record is not kept in its dead letter. */
const KEPT_BYTES_MAX = 1_048_576;

/** What one connection (`Session`) of a source or sink needs. `how` has the options with which the fleet was opened. */
export interface Transfer extends Session, Pick<BackendContext, 'definition' | 'how'> {
  readonly label: string;
  readonly fleet: StartedFleet;
  readonly warn: (detail: string) => void;
  /** Resolves once no halt covers the fleet, and rejects if the session has ended. */
  readonly unhalted: () => Promise<void>;
}

export async function runSource(source: Source, transfer: Transfer): Promise<void> {
  const [deliver, reportGap] = [createDeliverer(source, transfer), gapReporter(source, transfer)];
  if ('kafka' in source) return readKafka(source, transfer, deliver, reportGap);
  if ('nats' in source) return readJetStream(source, transfer, deliver, reportGap, storedPositions(transfer));
  const [{ home, store, nats, security }, { fleet }] = [transfer.how, source];
  const { connection } =
    store === undefined
      ? { connection: await connectInHome(home, fleet, CONNECT_MS, CONNECT_MS) }
      : await (
          await import('../cluster/fleet-connection.ts')
        ).connectToNodes({ store, nats, security, fleet, home }, CONNECT_MS, CONNECT_MS);
  const toRecord = ({ number, message: { id, data, traceparent } }: FlowOutput): TopicRecord => ({
    id,
    position: `output ${number}`,
    value: Buffer.from(JSON.stringify(data)),
    traceparent,
  });
  return readPages(connection.outputLog(connection.fleet.outputs), source, transfer, reportGap, (page) =>
    deliver(page.map(toRecord)),
  );
}

export async function runSink(sink: Sink, transfer: Transfer): Promise<void> {
  const publish = await ('kafka' in sink ? kafkaPublisher(sink, transfer) : jetStreamPublisher(sink, transfer));
  const { orderingKey } = sink.contract;
  const failOnGap: ReportGap = (what) =>
    Promise.reject(new Error(`${what}: give the sink a new "name" to continue without them`));
  await readPages(transfer.fleet.log, sink, transfer, failOnGap, async (page) => {
    await transfer.unhalted();
    const records = page.map(({ message: { id, type, data, traceparent } }) => {
      const key = (orderingKey === null ? null : (data as Record<string, unknown>)[orderingKey]) ?? id;
      const headers = { 'skein-type': type, ...(traceparent && { traceparent }) };
      return { id, key: typeof key === 'string' ? key : JSON.stringify(key), value: JSON.stringify(data), headers };
    });
    await publish(records);
  });
}

function createDeliverer({ contract }: Source, { name, label, definition, fleet, unhalted }: Transfer): Deliver {
  // An invalid record is sent as an `InvalidRecord`, which becomes a dead letter. Its text is left out if any contract of the
  // fleet has a user field or encrypted fields. Erasure and encryption could not find those fields in a record that does not
  // match its contract.
  const mayStoreText = Object.keys(userFields(definition)).length + encryptedFields(definition).length === 0;
  const send = async ({ id, position, value, traceparent = '' }: TopicRecord): Promise<unknown> => {
    const [key, text] = [`${name}/${id}`, isUtf8(value) ? new TextDecoder().decode(value) : ''];
    const reject = (error: unknown): Promise<unknown> => {
      const why = mayStoreText ? errorMessage(error).toWellFormed() : `expected JSON that matches ${contract.type}`;
      const kept = mayStoreText && value.length <= KEPT_BYTES_MAX ? text : '';
      const problem = `${label}, ${position} is invalid: ${text === '' ? 'it is empty or not UTF-8' : why}`;
      return fleet.methods.send(
        InvalidRecord,
        { type: contract.type, problem, text: kept },
        { key: `invalid/${key}`, traceparent },
      );
    };
    let data: unknown;
    try {
      data = JSON.parse(text);
      acceptPayload(data, contract.type, contract);
    } catch (error) {
      return reject(error);
    }
    return (
      fleet.methods
        // The record's id is the idempotency key, unless the contract has an idempotency field of its own.
        .send(contract, data, { key: contract.idempotency === 'id' ? key : undefined, traceparent })
        .catch((error: unknown) => (error instanceof InvalidDataError ? reject(error) : Promise.reject(error)))
    );
  };
  return async (records) => {
    await unhalted();
    await Promise.all(records.map(send));
  };
}

/** Returns a function that reports a gap as a dead letter, by sending an `InvalidRecord` without text. */
function gapReporter({ contract }: Source, { name, label, fleet, unhalted, warn }: Transfer): ReportGap {
  return async (what) => {
    const problem = `${label} has a gap: ${what}`;
    await unhalted();
    await fleet.methods.send(
      InvalidRecord,
      { type: contract.type, problem, text: '' },
      { key: `gap/${name}/${sha256Hex(what)}` },
    );
    warn(problem);
  };
}

/** Stores how far a JetStream source has checked for gaps. It reuses the cursors of the fleet's subscriptions as storage. */
function storedPositions({ name, fleet }: Transfer): Positions {
  const cursor = (key: string): string => `skein-source-${sha256Hex(`${name} ${key}`).slice(0, 24)}`;
  return {
    get: (key) => fleet.methods.host.ask(CURSOR_ACTOR, cursor(key)) as Promise<number | null>,
    advance: (key, position) => fleet.log.acknowledge(cursor(key), position),
  };
}

/** Consumes an output log, and passes each page of the contract's outputs to `receive` before the cursor moves past it. */
function readPages(
  log: OutputLog,
  { contract }: Source,
  session: Session,
  reportGap: ReportGap,
  receive: (page: FlowOutput[]) => Promise<void>,
): Promise<void> {
  const page: FlowOutput[] = [];
  const paged: OutputLog = {
    types: log.types,
    start: (name, from) => log.start(name, from),
    async read(after, wait, signal) {
      const outputs = await log.read(after, wait, signal);
      if (outputs.length === 0) session.onHealthy();
      // `consume` throws on a gap, which it detects when an output's `follows` (the number expected before it) is not its cursor.
      // Hide the gaps from it by setting `follows` to the output that was really read before, and report them here instead.
      const contiguous = outputs.map((output, i) => ({ ...output, follows: outputs[i - 1]?.number ?? after }));
      for (const [i, { number, follows: deleted = number - 1 }] of outputs.entries()) {
        const first = contiguous[i]!.follows + 1;
        if (first <= deleted) await reportGap(`outputs ${first} to ${deleted} were deleted before they were read`);
      }
      return contiguous;
    },
    async acknowledge(name, number) {
      if (page.length > 0) await receive(page.splice(0));
      await log.acknowledge(name, number);
      session.onHealthy();
    },
  };
  return consume(paged, session, [contract.type], (output) => page.push(output));
}

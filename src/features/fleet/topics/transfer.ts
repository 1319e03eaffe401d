/** Moves records into and out of a fleet. A position is stored only after the other side has made the records durable. */
import { isUtf8 } from 'node:buffer';
import { InvalidDataError, messageOf } from '../../../core/kernel/index.ts';
import type { FlowOutput } from '../../flow/index.ts';
import { acceptPayload } from '../../flow/payloads.ts';
import type { BackendContext, StartedFleet } from '../backend.ts';
import { encryptedFields } from '../cluster/security/fields.ts';
import { InvalidRecord } from '../compose.ts';
import { connectInHome } from '../connection.ts';
import { consume, type OutputLog } from '../subscriptions.ts';
import { userFields } from '../users/methods.ts';
import { jetStreamPublisher, readJetStream } from './jetstream.ts';
import { kafkaPublisher, readKafka } from './kafka.ts';
import type { Deliver, Session, Sink, Source, TopicRecord } from './types.ts';

const CONNECT_MS = 2_000;
const KEPT_BYTES_MAX = 1_048_576;

export interface Transfer extends Session, Pick<BackendContext, 'definition' | 'how'> {
  readonly label: string;
  readonly fleet: StartedFleet;
  /** Resolves once no halt covers the fleet, and rejects if the session has ended. */
  readonly unhalted: () => Promise<void>;
}

export async function runSource(source: Source, transfer: Transfer): Promise<void> {
  const deliver = deliverer(source, transfer);
  if ('kafka' in source) return readKafka(source, transfer, deliver);
  if ('nats' in source) return readJetStream(source, transfer, deliver);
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
  return readPages(connection.outputLog(connection.fleet.outputs), source, transfer, (page) => deliver(page.map(toRecord)));
}

export async function runSink(sink: Sink, transfer: Transfer): Promise<void> {
  const publish = await ('kafka' in sink ? kafkaPublisher(sink, transfer) : jetStreamPublisher(sink, transfer));
  const { orderingKey } = sink.contract;
  await readPages(transfer.fleet.log, sink, transfer, async (page) => {
    await transfer.unhalted();
    const records = page.map(({ message: { id, type, data, traceparent } }) => {
      const key = (orderingKey === null ? null : (data as Record<string, unknown>)[orderingKey]) ?? id;
      const headers = { 'skein-type': type, ...(traceparent && { traceparent }) };
      return { id, key: typeof key === 'string' ? key : JSON.stringify(key), value: JSON.stringify(data), headers };
    });
    await publish(records);
  });
}

function deliverer({ contract }: Source, { name, label, definition, fleet, unhalted }: Transfer): Deliver {
  // Neither erasure nor field encryption can find a field in a record that does not match its contract.
  const mayKeep = Object.keys(userFields(definition)).length + encryptedFields(definition).length === 0;
  const send = async ({ id, position, value, traceparent = '' }: TopicRecord): Promise<unknown> => {
    const [key, text] = [`${name}/${id}`, isUtf8(value) ? new TextDecoder().decode(value) : ''];
    const reject = (error: unknown): Promise<unknown> => {
      const why = mayKeep ? messageOf(error).toWellFormed() : `expected JSON that matches ${contract.type}`;
      const kept = mayKeep && value.length <= KEPT_BYTES_MAX ? text : '';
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
    return fleet.methods
      .send(contract, data, { key: contract.idempotency === 'id' ? key : undefined, traceparent })
      .catch((error: unknown) => (error instanceof InvalidDataError ? reject(error) : Promise.reject(error)));
  };
  return async (records) => {
    await unhalted();
    await Promise.all(records.map(send));
  };
}

/** Hands over each page of the contract's outputs before the cursor moves past it. */
function readPages(
  log: OutputLog,
  { contract }: Source,
  session: Session,
  receive: (page: FlowOutput[]) => Promise<void>,
): Promise<void> {
  const page: FlowOutput[] = [];
  const paged: OutputLog = {
    types: log.types,
    start: (name, from) => log.start(name, from),
    async read(after, wait, signal) {
      const outputs = await log.read(after, wait, signal);
      if (outputs.length === 0) session.onHealthy();
      return outputs;
    },
    async acknowledge(name, number) {
      if (page.length > 0) await receive(page.splice(0));
      await log.acknowledge(name, number);
      session.onHealthy();
    },
  };
  return consume(paged, session, [contract.type], (output) => page.push(output));
}

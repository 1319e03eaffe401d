/**
 * Moves records from a source (a Kafka topic, a NATS subject or another fleet) into a fleet. A gap is a range of records that were
 * deleted before they were read.
 */
import { isUtf8 } from 'node:buffer';
import { InvalidDataError, errorMessage, sha256Hex } from '../../../core/kernel/index.ts';
import type { FlowOutput } from '../../flow/index.ts';
import { acceptPayload } from '../../flow/payloads.ts';
import { encryptedFields } from '../cluster/security/fields.ts';
import { InvalidRecord } from '../compose.ts';
import { connectInHome } from '../client/connection.ts';
import { CURSOR_ACTOR } from '../core/index.ts';
import { userFields } from '../users/methods.ts';
import { readJetStream } from './jetstream-source.ts';
import { readKafka } from './kafka-source.ts';
import { readPages, type Transfer } from './transfer.ts';
import type { Deliver, Positions, ReportGap, Source, TopicRecord } from './types.ts';

const CONNECT_MS = 2_000;
/** The text of a larger invalid record is not kept in its dead letter. */
const KEPT_BYTES_MAX = 1_048_576;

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

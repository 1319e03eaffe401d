/**
 * Reads the outputs of another fleet. That fleet's subscription cursor follows the position that
 * this fleet stores.
 */
import { InvalidOptionError, sha256Hex } from '../../../core/kernel/index.ts';
import { mayHaveReadFurther } from '../../../migrations/features/fleet/topics/positions.ts';
import type { FlowStatus } from '../engine/core/index.ts';
import type { FlowOutput } from '../engine/index.ts';
import { connectInHome } from '../client/connection.ts';
import type { SourceStart } from '../core/index.ts';
import type { Position } from './positions.ts';
import type { SourceSession } from './source-session.ts';
import { describeInheritedGap, reportSkipToLatest } from './start-mark.ts';
import type { FleetTopic, TopicRecord } from './types.ts';

const CONNECT_MS = 2_000;
/** The mark (see `start-mark.ts`) is a second cursor. It lies above every output's number. */
const MARK_BASE = 10 ** 12;

export async function readFleet(
  { fleet, contract, from }: FleetTopic,
  session: SourceSession,
): Promise<void> {
  const { name, signal, positions } = session;
  const { home, store, nats, security } = session.how;
  const { connection } =
    store === undefined
      ? { connection: await connectInHome(home, fleet, CONNECT_MS, CONNECT_MS) }
      : await (
          await import('../cluster/fleet-connection.ts')
        ).connectToNodes({ store, nats, security, fleet, home }, CONNECT_MS, CONNECT_MS);
  const log = connection.outputLog();
  if (!log.types.includes(contract.type)) {
    throw new InvalidOptionError(
      `${contract.type} is not an output of the fleet ${fleet}; add it to "outputs" in fleet()`,
    );
  }
  const stored = positions.get(0);
  const range = async (): Promise<FlowStatus['outputs']> =>
    (await connection.request({ op: 'status' })).outputs;
  let cursor = await log.start(name, undefined);
  const markName = `skein-start-${sha256Hex(name).slice(0, 24)}`;
  let mark = decodeMark(await log.start(markName, undefined));
  // A subscription that has already read an output continues there.
  const isNew =
    stored === undefined && mark === undefined && cursor === Math.max(0, (await range()).first - 1);
  if (isNew && from === 'latest') {
    if ((await range()).last > 0) await reportSkipToLatest(session);
    cursor = await log.start(name, from);
  }
  // The cursor moves before the position does, so it is behind only if the other fleet has lost its
  // recent data.
  const wasReset = stored !== undefined && cursor + 1 < stored.next;
  if (wasReset) {
    await session.reportGap(
      `the fleet was restored or recreated, and is read again from output ${cursor + 1}`,
    );
  }
  let next =
    stored === undefined || mayHaveReadFurther(stored) || wasReset ? cursor + 1 : stored.next;
  if (mark !== undefined && mayHaveReadFurther(stored) && !wasReset) {
    const known = stored?.next ?? 1;
    next = Math.min(next, Math.max(known, mark.offset));
    if (mark.isInherited && next > known) {
      await session.reportGap(describeInheritedGap(`output ${next}`));
    }
  }
  const epoch = (stored?.epoch ?? 0) + Number(wasReset);
  const start = mark ?? { offset: next, isInherited: !isNew };
  let position: Position = { partition: 0, log: fleet, epoch, next, time: 0, start };
  session.measureLag(async () => Math.max(0, (await range()).last + 1 - position.next));
  while (!signal.aborted) {
    await positions.save([position]);
    const savedStart = positions.get(0)?.start;
    if (mark === undefined && savedStart !== undefined) {
      await log.acknowledge(markName, encodeMark((mark = savedStart)));
    }
    const page = await log.read(position.next - 1, true, signal);
    // Read again after a halt, during which outputs may have been erased.
    if (page.length > 0 && (await session.waitWhileHalted())) continue;
    // A quick restart of the other fleet does not end this session, and it may have been restored
    // meanwhile.
    if ((await log.start(name, undefined)) + 1 < position.next) return;
    if (page.length === 0) {
      session.onHealthy();
      continue;
    }
    // `follows` is the number that must have been read for no expired output to be missed.
    for (const [i, { number, follows = number - 1 }] of page.entries()) {
      const first = i === 0 ? position.next : page[i - 1]!.number + 1;
      if (first <= follows) {
        await session.reportGap(
          `outputs ${first} to ${follows} were deleted before they were read`,
        );
      }
    }
    const after = { ...position, next: page.at(-1)!.number + 1 };
    await session.deliver(
      page.filter(({ message }) => message.type === contract.type).map(toRecord),
      [],
    );
    await log.acknowledge(name, after.next - 1);
    position = after;
    session.onHealthy();
  }
}

function encodeMark({ offset, isInherited }: SourceStart): number {
  return MARK_BASE + 2 * offset + Number(isInherited);
}

function decodeMark(cursor: number): SourceStart | undefined {
  return cursor < MARK_BASE
    ? undefined
    : { offset: Math.floor((cursor - MARK_BASE) / 2), isInherited: cursor % 2 === 1 };
}

function toRecord({
  number,
  message: { id, workId, type, time, data, traceparent },
}: FlowOutput): TopicRecord {
  const value = Buffer.from(JSON.stringify(data));
  const raw = {
    topic: type,
    partition: 0,
    offset: number,
    timestamp: time,
    key: null,
    headers: {},
    value,
  };
  return {
    id: workId ?? id,
    identity: workId ?? `${id}/${time}`,
    position: `output ${number}`,
    traceparent,
    raw,
  };
}

/**
 * Detects gaps: messages that a NATS JetStream stream deleted before the fleet read them as inputs. The server silently moves a
 * consumer past deleted messages. The fleet therefore stores its own position, the last sequence number that it has accounted
 * for, and checks the numbers that are skipped.
 */
import type { StreamAPI } from '@nats-io/jetstream';
import type { Positions, ReportGap } from './types.ts';

const LISTED_MAX = 100_000; // the most deleted sequences to fetch, because the server lists them all in one response

interface GapWatch {
  /** Checks for a gap before a batch. Call it with the batch's sequences, before they are acknowledged. */
  pass(sequences: readonly number[]): Promise<void>;
  /** Checks for a gap at the end of the stream. Call it when there is no message to read. */
  idle(): Promise<void>;
}

/** Starts watching one subject of a stream. `floor` is the sequence number up to which the consumer has acknowledged, or 0. */
export async function watchGaps(
  streams: StreamAPI,
  { stream, subject, floor }: { readonly stream: string; readonly subject: string; readonly floor: number },
  reportGap: ReportGap,
  positions: Positions,
): Promise<GapWatch> {
  const initial = await streams.info(stream);
  const key = `${stream} ${initial.created}`; // a recreated stream repeats its sequence numbers
  let position = (await positions.get(key)) ?? (floor || Math.max(0, initial.state.first_seq - 1));
  let deletedSequences: readonly number[] = [];
  await positions.advance(key, position);

  // Reports the deleted messages after `position` and up to `until` that are not in `read`. If the stream also has other subjects
  // (`isShared`), a skipped number may simply belong to one of those. Then only the numbers before the stream's first message
  // count, and those that the server lists as deleted.
  const reportSkipped = async (read: ReadonlySet<number>, until: number): Promise<void> => {
    const { config, state } = await streams.info(stream);
    const isShared = config.subjects?.join(' ') !== subject;
    // Without `limits` retention, the consumers of the other subjects delete messages by acknowledging them, so a deletion is no
    // sign of loss.
    if (isShared && config.retention !== 'limits') return;
    const end = isShared ? Math.min(until, state.first_seq - 1) : until;
    const deletedCount = isShared && config.max_msgs_per_subject <= 0 ? (state.num_deleted ?? 0) : 0;
    if (
      deletedCount > 0 &&
      deletedCount <= LISTED_MAX &&
      (deletedCount !== deletedSequences.length || deletedSequences[0]! < state.first_seq)
    )
      deletedSequences = (await streams.info(stream, { deleted_details: true })).state.deleted ?? [];
    const deletedInRange = deletedSequences.filter((seq) => seq > Math.max(position, end) && seq <= until && !read.has(seq));
    const count = Math.max(0, end - position) - [...read].filter((seq) => seq <= end).length + deletedInRange.length;
    if (count === 0) return;
    const caveat = isShared ? ', and may have had other subjects' : '';
    await reportGap(`${count} of the sequences ${position + 1} to ${until} were deleted before they were read${caveat}`);
  };
  const advance = async (sequences: readonly number[], until: number): Promise<void> => {
    if (until <= position) return;
    const read = new Set(sequences.filter((seq) => seq > position));
    if (read.size < until - position) await reportSkipped(read, until);
    await positions.advance(key, (position = until));
  };
  return {
    pass: (sequences) => advance(sequences, Math.max(...sequences)),
    async idle() {
      const { last_seq: last } = (await streams.info(stream)).state;
      const query = { seq: position + 1, next_by_subj: subject };
      if (last > position && (await streams.getMessage(stream, query)) === null) await advance([], last);
    },
  };
}

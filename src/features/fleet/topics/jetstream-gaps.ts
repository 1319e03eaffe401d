/**
 * Detects gaps: messages that a NATS JetStream stream deleted before the fleet read them. The
 * server silently moves a consumer past deleted messages, so the source checks the sequence numbers
 * that are skipped.
 */
import type { StreamAPI } from '@nats-io/jetstream';
import type { ReportGap } from './types.ts';

// The most deleted sequences to fetch, because the server lists them all in one response.
const LISTED_MAX = 100_000;

/**
 * Returns a function that reports the deleted messages after `position` and up to `until` that are
 * not in `read`. If the stream also has other subjects (`isShared`), a skipped number may simply
 * belong to one of those. Then only the numbers before the stream's first message count, and those
 * that the server lists as deleted.
 */
export function createGapCheck(
  streams: StreamAPI,
  stream: string,
  subject: string,
  reportGap: ReportGap,
): (position: number, until: number, read: ReadonlySet<number>) => Promise<void> {
  let deletedSequences: readonly number[] = [];
  return async (position, until, read) => {
    if (read.size === until - position) return;
    const { config, state } = await streams.info(stream);
    const isShared = config.subjects?.join(' ') !== subject;
    // Without `limits` retention, the consumers of the other subjects delete messages by
    // acknowledging them, so a deletion is no sign of loss.
    if (isShared && config.retention !== 'limits') return;
    const end = isShared ? Math.min(until, state.first_seq - 1) : until;
    const deletedCount =
      isShared && config.max_msgs_per_subject <= 0 ? (state.num_deleted ?? 0) : 0;
    if (
      deletedCount > 0 &&
      deletedCount <= LISTED_MAX &&
      (deletedCount !== deletedSequences.length || deletedSequences[0]! < state.first_seq)
    ) {
      deletedSequences =
        (await streams.info(stream, { deleted_details: true })).state.deleted ?? [];
    }
    const deletedInRange = deletedSequences.filter(
      (seq) => seq > Math.max(position, end) && seq <= until && !read.has(seq),
    );
    const count =
      Math.max(0, end - position) -
      [...read].filter((seq) => seq <= end).length +
      deletedInRange.length;
    if (count === 0) return;
    const caveat = isShared ? ', and may have had other subjects' : '';
    await reportGap(
      `${count} of the sequences ${position + 1} to ${until} were deleted before they were read${caveat}`,
    );
  };
}

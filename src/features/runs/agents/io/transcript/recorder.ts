/**
 * Records a transcript of each attempt by wrapping the agent's activity. The activity's result is
 * never changed.
 */
import type { work } from '../../../contracts/index.ts';
import type { ActivityFunction } from '../../../../../runtime/embedded/activity.ts';
import type { Exec } from '../../../../../runtime/embedded/exec.ts';
import type { Places } from '../../../../../runtime/embedded/places.ts';
import { type TranscriptEntry, transcriptPath } from './events.ts';
import { Normaliser, type StreamName } from './normaliser.ts';
import { TranscriptWriter } from './writer.ts';

type AgentActivity = ActivityFunction<work.AgentPayload, work.AgentResult>;

// About 2,000 tool results of maximum size.
export const TRANSCRIPT_BYTES_MAX: number = 16 * 1024 * 1024;
const LINES_MAX = 250_000; // bounds the cost of parsing heavy output that yields no events
// Once the transcript is full, this much of the end of each stream is still kept, because it
// explains why the agent stopped.
const TAIL_BYTES = 64 * 1024;
// After this much inactivity, an unfinished line or message is written as it is.
const IDLE_MS = 2_000;

/**
 * Wraps `activity` so that the agent's output is recorded. The activity may start several
 * processes, and only those with an `onStdout` listener are the agent.
 *
 * `mask` hides secrets. It is applied to decoded text, so it also catches a secret that was escaped
 * or split across lines in the raw stream.
 */
export function withTranscript(
  activity: AgentActivity,
  places: Places,
  mask?: (text: string) => string,
): AgentActivity {
  return async (payload, io) => {
    const { run, task, fence: attemptNumber, role, agent } = payload;
    const writer = new TranscriptWriter(
      transcriptPath(places, run, { task: task.id, attemptNumber, role }),
      mask,
    );
    writer.write([{ type: 'start', text: agent.name, task: task.id }]);
    const exec: Exec = async (argv, options) => {
      const { onStdout } = options;
      if (onStdout === undefined) return io.exec(argv, options);
      const recording = new Recording(() => new Normaliser(agent.usage, payload.workspace), writer);
      const listeners = {
        onStdout: (chunk: Buffer): void => {
          recording.push('stdout', chunk);
          onStdout(chunk);
        },
        onStderr: (chunk: Buffer): void => recording.push('stderr', chunk),
      };
      try {
        return await io.exec(argv, { ...options, ...listeners });
      } finally {
        recording.end();
      }
    };
    try {
      const result = await activity(payload, { ...io, exec });
      // An agent of the kind `recorded` only applies a stored patch and starts no agent process.
      // Its transcript gets the summary from its result.
      const played: TranscriptEntry[] =
        agent.kind === 'recorded' ? [{ type: 'stdout', text: result.tail }] : [];
      writer.write([...played, endEntry(result, io.signal.aborted)]);
      return result;
    } catch (error) {
      writer.write([
        { type: 'end', ok: false, text: error instanceof Error ? error.message : String(error) },
      ]);
      throw error;
    } finally {
      writer.close();
    }
  };
}

export function endEntry(
  { ended, exitCode, provider, over }: work.AgentResult,
  isCancelled: boolean,
): TranscriptEntry {
  const reasons: Record<work.AgentResult['ended'], string> = {
    exit: `exited with code ${exitCode}`,
    'timed-out': 'stopped at its time limit',
    'output-limit': 'stopped at its output limit',
    'over-limit': `stopped at its ${over === undefined ? '' : `${over.what} `}limit`,
    loop: 'stopped because it repeated the same steps',
    signal: isCancelled ? 'interrupted' : 'ended by a signal',
  };
  const refusal =
    provider === undefined ? '' : `; the provider refused (${provider.kind}): ${provider.message}`;
  return {
    type: 'end',
    ok: ended === 'exit' && exitCode === 0 && provider === undefined,
    text: `${reasons[ended]}${refusal}`,
  };
}

/**
 * Records the output of one process, which a `Normaliser` converts into transcript entries. Once a
 * limit is reached, it stops parsing and keeps only the end of the output.
 */
class Recording {
  readonly #newNormaliser: () => Normaliser;
  readonly #writer: TranscriptWriter;
  readonly #normaliser: Normaliser;
  #tails: Record<StreamName, Tail> | null = null;
  #idle: NodeJS.Timeout | undefined;

  constructor(newNormaliser: () => Normaliser, writer: TranscriptWriter) {
    this.#newNormaliser = newNormaliser;
    this.#writer = writer;
    this.#normaliser = newNormaliser();
  }

  push(name: StreamName, chunk: Buffer): void {
    if (this.#tails !== null) return this.#tails[name].add(chunk);
    this.#writer.write(this.#normaliser.push(name, chunk));
    const isFull = this.#writer.bytes > TRANSCRIPT_BYTES_MAX;
    if (isFull || this.#normaliser.lines > LINES_MAX) {
      const limit = isFull ? `${TRANSCRIPT_BYTES_MAX / 2 ** 20} MiB` : `${LINES_MAX} lines`;
      const text = `the transcript reached its limit of ${limit}; only the end of the remaining output is recorded`;
      this.#writer.write([...this.#normaliser.flush(false), { type: 'truncated', text }]);
      this.#tails = { stdout: new Tail(), stderr: new Tail() };
    } else if (this.#normaliser.hasPending) {
      this.#idle ??= setTimeout(
        () => this.#writer.write(this.#normaliser.flush(false)),
        IDLE_MS,
      ).unref();
      this.#idle.refresh();
    }
  }

  end(): void {
    clearTimeout(this.#idle);
    if (this.#tails === null) return this.#writer.write(this.#normaliser.flush(true));
    const normaliser = this.#newNormaliser();
    const { stdout, stderr } = this.#tails;
    const entries = [
      ...normaliser.push('stdout', stdout.lines()),
      ...normaliser.push('stderr', stderr.lines()),
    ];
    this.#writer.write([...entries, ...normaliser.flush(true)]);
  }
}

/** Keeps the last bytes of a stream. */
class Tail {
  #chunks: Buffer[] = [];
  #bytes = 0;

  add(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes < 4 * TAIL_BYTES) return;
    this.#chunks = [Buffer.concat(this.#chunks).subarray(-2 * TAIL_BYTES)];
    this.#bytes = 2 * TAIL_BYTES;
  }

  /** Returns the last `TAIL_BYTES`, starting at a line boundary if the stream was longer. */
  lines(): Buffer {
    const all = Buffer.concat(this.#chunks);
    if (all.length <= TAIL_BYTES) return all;
    const tail = all.subarray(-TAIL_BYTES);
    return tail.subarray(tail.subarray(0, -1).indexOf('\n') + 1);
  }
}

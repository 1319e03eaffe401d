/**
 * Reads the transcripts of a run's agents from its directory. Any process can read them, even while
 * they are being written. A transcript is identified by its task, its attempt number and its role.
 */
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
} from 'node:fs';
import { join } from 'node:path';
import type { work } from '../contracts/index.ts';
import {
  parseTranscriptName,
  transcriptDirectory,
  type TranscriptEvent,
  type TranscriptKey,
  transcriptPath,
} from '../agents/io/transcript/events.ts';
import { recentReader, TranscriptReader } from '../agents/io/transcript/reader.ts';
import { type Places, repositoryPlaces } from '../../../runtime/embedded/places.ts';
import { taskSlug } from '../workspace/io/repository/names.ts';
import { readStoreStatus } from '../../../runtime/embedded/store/reading.ts';

export type { TranscriptEvent, TranscriptKey };

/** Events of one attempt's agent, or of its reviewer. */
export interface Transcript {
  readonly task: string;
  /** The attempt's number, under its name in the JSON output. */
  readonly fence: number;
  readonly role: 'agent' | 'reviewer';
  readonly agent: string;
  readonly events: readonly TranscriptEvent[];
}

export interface TranscriptPage {
  readonly events: readonly TranscriptEvent[];
  /** Whether the file has events before these. */
  readonly earlier: boolean;
  /** The byte offset of the next page, or null if the file currently has no more. */
  readonly next: number | null;
}

const PAGE_BYTES = 64 * 1024;

/** A transcript file that has been read before. Its reader remembers the position. */
interface Followed {
  readonly reader: TranscriptReader;
  header: Omit<Transcript, 'events'>;
  hasEnded: boolean;
}

export class RunTranscripts {
  readonly #places: Places;
  readonly #run: string;
  readonly #followed = new Map<string, Followed>();

  constructor(repository: string, run: string) {
    this.#places = repositoryPlaces(repository);
    this.#run = run;
  }

  /**
   * Returns the events of one transcript that no earlier call has returned, or null if it has no
   * file.
   */
  read(key: TranscriptKey, agent: string): Transcript | null {
    const path = transcriptPath(this.#places, this.#run, key);
    if (!existsSync(path)) return null;
    const role = key.role === 'reviewer' ? 'reviewer' : 'agent';
    return this.#readNewEvents(path, { task: key.task, fence: key.attemptNumber, role, agent });
  }

  /**
   * Yields the new events of every transcript, or only those of `task`. Transcripts that have ended
   * are skipped, because they grow only if their attempt is repeated. `alsoEnded` includes them.
   */
  *readNew(task: string | null, alsoEnded: boolean): Generator<Transcript> {
    const directory = transcriptDirectory(this.#places, this.#run);
    const wantedSlug = task === null ? null : taskSlug(task);
    if (!existsSync(directory)) return;

    for (const name of readdirSync(directory)) {
      const named = parseTranscriptName(name);
      if (named === null) continue;
      if (wantedSlug !== null && named.slug !== wantedSlug) continue;
      const path = join(directory, name);
      if (!alsoEnded && this.#followed.get(path)?.hasEnded === true) continue;

      const transcript = this.#readNewEvents(path, {
        task: task ?? named.slug,
        fence: named.attemptNumber,
        role: named.role,
        agent: '',
      });
      if (transcript.events.length > 0) yield transcript;
    }
  }

  /**
   * Returns a function that gives the new events of one transcript, beginning with its last 512
   * KiB. It never throws.
   */
  watch(key: TranscriptKey): () => readonly TranscriptEvent[] {
    let reader: TranscriptReader | undefined;
    return () => {
      try {
        reader ??= recentReader(transcriptPath(this.#places, this.#run, key));
        return reader.read();
      } catch {
        return []; // progress and reports work without the transcript; `skein logs` shows the error
      }
    };
  }

  /**
   * Returns about 64 KiB of events from a byte offset, or the last ones. The page grows if needed
   * to fit one event. Returns null if there is no file.
   */
  page(key: TranscriptKey, from: number | 'end'): TranscriptPage | null {
    const path = transcriptPath(this.#places, this.#run, key);
    const size = statSync(path, { throwIfNoEntry: false })?.size;
    if (size === undefined) return null;

    for (let bytes = PAGE_BYTES; ; bytes *= 2) {
      const start = from === 'end' ? Math.max(0, size - bytes) : from;
      const reader = new TranscriptReader(path, start);
      const events = reader.read(bytes);
      const hasMore = start + bytes < size;
      const canGrow = from === 'end' ? start > 0 : hasMore;
      if (events.length > 0 || !canGrow) {
        return { events, earlier: start > 0, next: hasMore ? reader.offset : null };
      }
    }
  }

  /** Whether a process has the run open. */
  isLive(): boolean {
    const store = this.#places.store(this.#run);
    return existsSync(store) && readStoreStatus(store)?.opened?.alive === true;
  }

  #readNewEvents(path: string, header: Followed['header']): Transcript {
    const followed = this.#followed.get(path) ?? {
      reader: new TranscriptReader(path),
      header,
      hasEnded: false,
    };
    this.#followed.set(path, followed);

    const events = followed.reader.read();
    const start = events.find(({ type }) => type === 'start');
    if (start !== undefined) {
      followed.header = { ...followed.header, task: start.task ?? header.task, agent: start.text };
    }
    const last = events.at(-1);
    if (last !== undefined) followed.hasEnded = last.type === 'end';
    return { ...followed.header, events };
  }
}

/**
 * Called on a remote worker. Removes the attempt's transcript and returns its bytes, to be sent to
 * the run's machine.
 */
export function takeTranscript(payload: work.AgentPayload): Buffer {
  const places = repositoryPlaces(payload.repository);
  const path = transcriptPath(places, payload.run, transcriptKey(payload));
  if (!existsSync(path)) return Buffer.alloc(0);
  const bytes = readFileSync(path);
  rmSync(path);
  return bytes;
}

/** Called on the run's machine. Stores what `takeTranscript` returned on a worker. */
export function keepTranscript(payload: work.AgentPayload, bytes: Buffer): void {
  if (bytes.length === 0) return;
  const { repository, run } = payload;
  const places = repositoryPlaces(repository);
  try {
    mkdirSync(transcriptDirectory(places, run), { recursive: true, mode: 0o700 });
    appendFileSync(transcriptPath(places, run, transcriptKey(payload)), bytes, { mode: 0o600 });
  } catch {
    // A full disk must not make the attempt fail. `skein logs` reports the missing transcript.
  }
}

function transcriptKey({ task, fence: attemptNumber, role }: work.AgentPayload): TranscriptKey {
  return { task: task.id, attemptNumber, role };
}

/**
 * Defines transcript events, the common record of what any kind of agent did, and names the file
 * that stores each attempt's events.
 */
import { join } from 'node:path';
import type { Places } from '../../../../../runtime/embedded/places.ts';
import { taskSlug } from '../../../workspace/io/repository/names.ts';

export interface TranscriptEntry {
  /**
   * `stdout` and `stderr` entries contain whole lines of unstructured output, such as a script's.
   * `truncated` marks output that was not recorded. The text of `start` is the agent's name.
   */
  readonly type:
    | 'start'
    | 'message'
    | 'tool-call'
    | 'tool-result'
    | 'denial'
    | 'retry'
    | 'error'
    | 'stdout'
    | 'stderr'
    | 'truncated'
    | 'end';
  readonly text: string;
  /** The tool of a call, result or denial. */
  readonly tool?: string;
  /** All arguments of a call as JSON. `text` shows only the main one. */
  readonly input?: string;
  /** Whether a tool or the agent succeeded. */
  readonly ok?: boolean;
  /** The task's id, on `start`. */
  readonly task?: string;
}

export interface TranscriptEvent extends TranscriptEntry {
  /** Milliseconds since the epoch. */
  readonly at: number;
}

export interface TranscriptKey {
  readonly task: string;
  readonly attemptNumber: number;
  readonly role?: 'agent' | 'reviewer' | 'reproduction' | undefined;
}

export function transcriptDirectory(places: Places, run: string): string {
  return join(places.runDirectory(run), 'transcripts');
}

/** Returns the path `<task>.<attempt number>.jsonl` or `<task>.<attempt number>.reviewer.jsonl`. */
export function transcriptPath(
  places: Places,
  run: string,
  { task, attemptNumber, role }: TranscriptKey,
): string {
  return join(
    transcriptDirectory(places, run),
    `${taskSlug(task)}.${attemptNumber}${role === 'reviewer' ? '.reviewer' : ''}.jsonl`,
  );
}

/**
 * Parses a file name made by `transcriptPath`. The task is returned as its slug. Returns null for
 * any other file.
 */
export function parseTranscriptName(
  name: string,
): { slug: string; attemptNumber: number; role: 'agent' | 'reviewer' } | null {
  const [, slug, digits, reviewer] =
    /^([a-z0-9_-]+)\.(\d{1,15})(\.reviewer)?\.jsonl$/.exec(name) ?? [];
  return slug === undefined
    ? null
    : { slug, attemptNumber: Number(digits), role: reviewer === undefined ? 'agent' : 'reviewer' };
}

/** The events of a transcript, which are the same for every kind of agent, and the file that holds those of one attempt. */
import { join } from 'node:path';
import type { Places } from '../../../../../runtime/embedded/places.ts';
import { taskSlug } from '../../repository/names.ts';

export interface TranscriptEntry {
  /**
   * `stdout` and `stderr` hold whole lines that have no structure, such as a script's. `truncated` marks output that was not
   * recorded. The text of `start` is the agent's name.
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
  /** All arguments of a call as JSON, where `text` shows only the main one. */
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
  readonly fence: number;
  readonly role?: 'agent' | 'reviewer' | undefined;
}

export function transcriptDirectory(places: Places, run: string): string {
  return join(places.runDirectory(run), 'transcripts');
}

/** `<task>.<fence>.jsonl`, or `<task>.<fence>.reviewer.jsonl`. */
export function transcriptPath(places: Places, run: string, { task, fence, role }: TranscriptKey): string {
  return join(transcriptDirectory(places, run), `${taskSlug(task)}.${fence}${role === 'reviewer' ? '.reviewer' : ''}.jsonl`);
}

/** The reverse of `transcriptPath`, with the task as its slug. Returns null for any other file. */
export function parseTranscriptName(name: string): { slug: string; fence: number; role: 'agent' | 'reviewer' } | null {
  const [, slug, fence, reviewer] = /^([a-z0-9_-]+)\.(\d{1,15})(\.reviewer)?\.jsonl$/.exec(name) ?? [];
  return slug === undefined ? null : { slug, fence: Number(fence), role: reviewer === undefined ? 'agent' : 'reviewer' };
}

/**
 * A state directory's list of what a restore must not undo: erased users, deleted chats and, on a
 * cluster node, revocations. Each line is one note. A reader skips the kinds that it does not know,
 * and a line that a crash has truncated.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { syncPathSync } from '../../../runtime/embedded/atomic-file.ts';
import type { ChatNote, ErasureNote, ErasureNotes, RevocationNote } from './types.ts';

export const ERASURES_FILE = 'erasures.jsonl';

type Note = ErasureNote | ChatNote | RevocationNote;

export function readErasures(directory: string): ErasureNote[] {
  return readNotes(directory, /^\{"user":"[0-9a-f]{40}","at":\d+(?:,"common":true)?\}$/);
}

export function readDeletedChats(directory: string): ChatNote[] {
  return readNotes(directory, /^\{"chat":.*,"at":\d+\}$/);
}

/** The erased users and deleted chats, or null if there are none. */
export function readRepeatable(directory: string): ErasureNotes | null {
  const notes = { erasures: readErasures(directory), chats: readDeletedChats(directory) };
  return notes.erasures.length + notes.chats.length === 0 ? null : notes;
}

export function readRevocations(directory: string): RevocationNote[] {
  return readNotes(directory, /^\{"key":.*,"at":\d+\}$/);
}

export function noteErasures(directory: string, notes: readonly Note[]): void {
  if (notes.length === 0) return;
  const added = new Set(notes.map(formatNote));
  for (const line of readLines(directory)) added.delete(line);
  if (added.size === 0) return;
  appendFileSync(join(directory, ERASURES_FILE), `\n${[...added].join('\n')}`, {
    mode: 0o600,
    flush: true,
  });
  syncPathSync(directory);
}

export function formatNote(note: Note): string {
  if ('chat' in note) return JSON.stringify(note, ['chat', 'user', 'ids', 'states', 'at']);
  if ('key' in note) return JSON.stringify(note, ['key', 'members', 'at']);
  return JSON.stringify(note, note.common === true ? ['user', 'at', 'common'] : ['user', 'at']);
}

export function noteId(note: ErasureNote | ChatNote): string {
  return `${note.at}-${'chat' in note ? note.chat : note.user}`;
}

function readNotes<T>(directory: string, pattern: RegExp): T[] {
  return [...new Set(readLines(directory))]
    .filter((line) => pattern.test(line))
    .map((line) => JSON.parse(line) as T);
}

function readLines(directory: string): string[] {
  const path = join(directory, ERASURES_FILE);
  return existsSync(path) ? readFileSync(path, 'utf8').split('\n') : [];
}

/** Skein postpones search indexing during a burst. A search does whatever is left of it. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

const BIN = join(import.meta.dirname, '../../dist/surfaces/cli/bin.js');

export async function finishIndexing(home: string): Promise<void> {
  const { stdout } = await promisify(execFile)(process.execPath, [
    BIN,
    'messages',
    '--limit=1',
    '--json',
    '--home',
    home,
  ]);
  const { messages, notes } = JSON.parse(stdout) as { messages: unknown[]; notes: string[] };
  if (messages.length !== 1 || notes.length > 0) {
    throw new Error(`the search index is incomplete: ${stdout}`);
  }
}

/** Records and edits of the memory bench, the same for everybody who is measured. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { brotliCompressSync, constants } from 'node:zlib';
import type { Random } from '../../src/core/kernel/index.ts';

export const NOW = 1_800_000_000_000;
export const BATCH = 64; // operations to a signature or a transaction

const WORDS = Array.from(
  { length: 2000 },
  (_, i) => `w${(Math.imul(i + 7, 0x9e3779b1) >>> 0).toString(36).slice(0, 3 + (i % 6))}`,
);
const text = (random: Random): string =>
  Array.from({ length: 16 }, () => WORDS[random.below(WORDS.length)]!).join(' ');

export interface SampleRecord {
  readonly type: string;
  readonly subject: string;
  readonly relation: string;
  readonly object: string;
  readonly text: string;
  readonly confidence: number;
  readonly createdAt: number;
  readonly tags: readonly string[];
}
export type Edit = Pick<SampleRecord, 'text' | 'confidence'>;
export interface Pending {
  readonly record: number;
  readonly edit: Edit;
}

export function makeRecord(random: Random): SampleRecord {
  return {
    type: 'semantic',
    subject: `n${random.below(20_000)}`,
    relation: 'relates',
    object: `n${random.below(20_000)}`,
    text: text(random),
    confidence: random.below(1000) / 1000,
    createdAt: NOW - random.below(1e9),
    tags: [WORDS[random.below(100)]!, WORDS[random.below(100)]!, WORDS[random.below(100)]!],
  };
}

export const makeEdit = (random: Random): Edit => ({
  text: text(random),
  confidence: random.below(1000) / 1000,
});

setFlagsFromString('--expose-gc');
/**
 * Before a piece of work that is measured once: else it pays for the garbage of what came before.
 */
export const collect = runInNewContext('gc') as () => void;

export function cpu(work: () => void): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

export const brotliBytes = (bytes: Uint8Array): number =>
  brotliCompressSync(bytes, { params: { [constants.BROTLI_PARAM_QUALITY]: 5 } }).length;

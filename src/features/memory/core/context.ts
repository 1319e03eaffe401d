/**
 * What an agent is given to think with: the most that fits into so many tokens. What it attends to comes first, then skills, then
 * what it knows, then what happened; each by rank. A memory is whole or not there, and says who said it and how sure that is.
 */
import type { memory } from '../../../contracts/index.ts';

const BYTES_PER_TOKEN = 3; // prose has four to five, code three: rather a little less than too much

const SECTIONS = [
  { title: 'Now', types: ['instant'] },
  { title: 'How to', types: ['procedural'] },
  { title: 'Known', types: ['semantic'] },
  { title: 'Happened', types: ['episodic'] },
] as const;

interface Line {
  readonly id: string;
  readonly type: memory.MemoryType;
  readonly text: string;
}

/** `attended` newest first, `found` best first. */
export function buildContext(
  tokens: number,
  attended: readonly memory.EngramRecord[],
  found: readonly memory.Remembered[],
): memory.BuiltContext {
  const lines: Line[] = attended.map(({ id, type, text }) => ({ id, type, text: `- ${text}\n` }));
  for (const each of found) {
    if (lines.some(({ id }) => id === each.id)) continue;
    const { id, type, text, author, from = author, status, confidence, contested } = each;
    const doubt = contested ? '; contested' : '';
    lines.push({ id, type, text: `- ${text} (${from}, ${status}, ${Math.round(confidence / 10)} %${doubt})\n` });
  }
  let bytes = tokens * BYTES_PER_TOKEN;
  const kept = new Map<string, Line[]>();
  let left = 0;
  for (const line of lines) {
    const { title } = SECTIONS.find(({ types }) => (types as readonly string[]).includes(line.type))!;
    const cost = sizeOf(line.text) + (kept.has(title) ? 0 : sizeOf(`${title}\n`));
    if (cost > bytes) {
      left += 1;
      continue;
    }
    bytes -= cost;
    kept.set(title, [...(kept.get(title) ?? []), line]);
  }
  const sections = SECTIONS.flatMap(({ title }) => (kept.has(title) ? [{ title, lines: kept.get(title)! }] : []));
  const text = sections.map((each) => `${each.title}\n${each.lines.map((line) => line.text).join('')}`).join('');
  const engrams = sections.flatMap((each) => each.lines.map(({ id }) => id));
  return { text, tokens: Math.ceil(sizeOf(text) / BYTES_PER_TOKEN), engrams, left };
}

/** Bytes of UTF-8. */
function sizeOf(text: string): number {
  let size = 0;
  for (const character of text) {
    const code = character.codePointAt(0)!;
    size += code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x1_0000 ? 3 : 4;
  }
  return size;
}

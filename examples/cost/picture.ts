/** Draws the prompt tokens of each task as an SVG bar chart. */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

interface TaskTokens {
  readonly task: string;
  readonly shared: number;
  readonly unshared: number;
}

/** Returns the path of the file, which is in a new temporary directory. */
export function writePicture(title: string, tasks: readonly TaskTokens[]): string {
  const scale = 560 / Math.max(...tasks.flatMap(({ shared, unshared }) => [shared, unshared]));
  const bar = (y: number, tokens: number, colour: string, name: string): string =>
    `<rect x="100" y="${y}" width="${scale * tokens}" height="18" fill="${colour}"/>
<text x="${108 + scale * tokens}" y="${y + 14}">${Math.round(tokens).toLocaleString('en-US')}, ${name}</text>`;
  const rows = tasks.flatMap(({ task, shared, unshared }, i) => [
    `<text x="20" y="${74 + 54 * i}">${task}</text>`,
    bar(50 + 54 * i, shared, '#0969da', 'shared prefix'),
    bar(71 + 54 * i, unshared, '#afb8c1', 'no shared prefix'),
  ]);

  const file = join(mkdtempSync(join(tmpdir(), 'skein-cost-')), 'tokens.svg');
  writeFileSync(
    file,
    `<svg xmlns="http://www.w3.org/2000/svg" width="900" height="${60 + 54 * tasks.length}" font-family="sans-serif" font-size="14">
<rect width="100%" height="100%" fill="white"/><text x="20" y="28" font-weight="bold">${title}</text>
${rows.join('\n')}
</svg>\n`,
  );
  return file;
}

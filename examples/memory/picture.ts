/** Draws what each host knows about one subject as an SVG table, with a column for each moment. */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Memory } from 'skein/memory';

export class Picture {
  readonly #subject: string;
  readonly #columns: string[] = [];

  constructor(subject: string) {
    this.#subject = subject;
  }

  /**
   * Adds a column with the values that the hosts have now. A host that sees a conflict is orange.
   */
  async add(moment: string, hosts: readonly Memory[]): Promise<void> {
    const x = 20 + 290 * this.#columns.length;
    const shapes = [`<text x="${x}" y="66">${moment}</text>`];
    for (const [row, host] of hosts.entries()) {
      const y = 76 + 70 * row;
      const values = host
        .engrams()
        .filter(({ subject, archived }) => subject === this.#subject && !archived);
      const colour = (await host.conflicts()).length > 0 ? '#ffd8b5' : '#eaeef2';
      shapes.push(
        `<rect x="${x}" y="${y}" width="270" height="58" rx="3" fill="${colour}"/>`,
        `<text x="${x + 10}" y="${y + 23}" font-weight="bold">${shortName(host.agent)}</text>`,
        ...values.map(
          ({ object, author }, i) =>
            `<text x="${x + 70}" y="${y + 23 + 20 * i}">${object}, from ${shortName(author)}</text>`,
        ),
      );
    }
    this.#columns.push(shapes.join('\n'));
  }

  /** Returns the path of the file, which is in a new temporary directory. */
  write(): string {
    const file = join(mkdtempSync(join(tmpdir(), 'skein-memory-')), 'hosts.svg');
    writeFileSync(
      file,
      `<svg xmlns="http://www.w3.org/2000/svg" width="900" height="290" font-family="sans-serif" font-size="14">
<rect width="100%" height="100%" fill="white"/><text x="20" y="28" font-weight="bold">The ${this.#subject}, as each host knows it</text>
${this.#columns.join('\n')}
</svg>\n`,
    );
    return file;
  }
}

function shortName(agent: string): string {
  return agent.slice(agent.indexOf('/') + 1);
}

/**
 * Writes a benchmark's results between its markers in the pages. A marker with a pattern,
 * `<!-- bench: NAME /PATTERN/ -->`, takes the rows whose names match, and one without takes the
 * rest. So the manual can show the headline rows of a long table, and each figure stands once.
 */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { type Measurement, tableWithoutTargets } from './measurement.ts';

const PAGES = ['docs/performance.md', 'bench/docs/*.md'];
const SECTION = /^(<!-- bench: (\S+)(?: \/(.+)\/)? -->)\n[^]*?<!-- end -->/gm;

interface Section {
  readonly path: string;
  readonly marker: string;
  readonly pattern: RegExp | null;
  /** From the opening marker to the closing one. */
  readonly text: string;
}

/** Throws, and writes nothing, if a row has no section or a section gets no row. */
export function record(name: string, measurements: readonly Measurement[], caption: string): void {
  const sections = findSections(name);
  const remainder = sections.find((section) => section.pattern === null);
  const sectionFor = (row: Measurement): Section | undefined =>
    sections.find((section) => section.pattern?.test(row.name)) ?? remainder;
  const rowsIn = (section: Section): readonly Measurement[] =>
    measurements.filter((row) => sectionFor(row) === section);

  if (measurements.some((row) => sectionFor(row) === undefined)) {
    throw new Error(
      `no page has a section for all rows of ${name}: add "<!-- bench: ${name} -->" and "<!-- end -->" to ${PAGES.join(' or ')}`,
    );
  }
  const unused = sections.find((section) => rowsIn(section).length === 0);
  if (unused !== undefined) {
    throw new Error(
      `${name} has no row for "${unused.marker}" in ${unused.path}: run all of its rows, or correct the marker`,
    );
  }

  for (const section of sections) {
    const table = tableWithoutTargets(rowsIn(section));
    const text = `${section.marker}\n\n${table}\n\n${caption}\n\n<!-- end -->`;
    const page = readFileSync(section.path, 'utf8');
    writeFileSync(
      section.path,
      page.replace(section.text, () => text),
    );
  }
}

function findSections(name: string): readonly Section[] {
  const sections: Section[] = [];
  for (const path of globSync(PAGES)) {
    const page = readFileSync(path, 'utf8');
    for (const [text, marker = '', benchmark, source] of page.matchAll(SECTION)) {
      if (benchmark !== name) continue;
      const pattern = source === undefined ? null : new RegExp(source);
      sections.push({ path, marker, pattern, text });
    }
  }
  return sections;
}

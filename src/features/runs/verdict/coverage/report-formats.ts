/**
 * Parses coverage reports: LCOV, Istanbul's JSON, Cobertura, Clover and JaCoCo. A report is
 * recognised by its content.
 */
import { SaxesParser } from 'saxes';

/** A file as a report names it, and its execution counts by line. */
export interface ReportedFile {
  readonly name: string;
  /**
   * The directories that the name may be relative to. Null if the name is only the end of the path,
   * as with a Java package.
   */
  readonly bases: readonly string[] | null;
  readonly counts: [line: number, count: number][];
}

const HEAD_CHARS = 4096;

/**
 * Returns no files if the text is not a report, and null if it is an incomplete or malformed one.
 */
export function parseReport(text: string): ReportedFile[] | null {
  const head = text.slice(0, HEAD_CHARS);
  try {
    if (/^(?:TN|SF):/m.test(head)) {
      return text.trimEnd().endsWith('end_of_record') ? parseLcov(text) : null;
    }
    if (/^\s*\{/.test(head)) return head.includes('"statementMap"') ? parseIstanbul(text) : [];
    return /^\s*</.test(head) && /<coverage[\s>]|<report name=/.test(head) ? parseXml(text) : [];
  } catch {
    return null;
  }
}

function parseLcov(text: string): ReportedFile[] {
  const files: ReportedFile[] = [];
  for (const [, name, line, count] of text.matchAll(/^(?:SF:(.+)|DA:(\d+),(\d+))/gm)) {
    if (name === undefined) files.at(-1)?.counts.push([Number(line), Number(count)]);
    else files.push({ name, bases: [], counts: [] });
  }
  return files;
}

interface IstanbulFile {
  readonly statementMap: Readonly<Record<string, { readonly start: { readonly line: number } }>>;
  readonly s: Readonly<Record<string, number>>;
}

/** As in Istanbul's own reports, a statement counts for its first line. */
function parseIstanbul(json: string): ReportedFile[] {
  return Object.entries(JSON.parse(json) as Record<string, IstanbulFile>).map(
    ([name, { statementMap, s: hits }]) => ({
      name,
      bases: [],
      counts: Object.entries(statementMap).map(([id, { start }]) => [start.line, hits[id] ?? 0]),
    }),
  );
}

/**
 * The three XML formats have no attribute in common on the elements that matter, so one pass reads
 * any of them.
 */
function parseXml(xml: string): ReportedFile[] {
  const files: ReportedFile[] = [];
  const bases: string[] = [];
  let isInSource = false;
  let javaPackage = '';

  const parser = new SaxesParser();
  parser.on('opentag', ({ name: tag, attributes }) => {
    const { name = '', filename, path } = attributes;
    isInSource = tag === 'source';
    if (tag === 'package') {
      javaPackage = name;
    } else if (tag === 'class' && filename !== undefined) {
      files.push({ name: filename, bases, counts: [] });
    } else if (tag === 'file') {
      files.push({ name: path ?? name, bases, counts: [] });
    } else if (tag === 'sourcefile') {
      files.push({
        name: javaPackage === '' ? name : `${javaPackage}/${name}`,
        bases: null,
        counts: [],
      });
    } else if (tag === 'line') {
      const count =
        attributes.hits ??
        attributes.ci ??
        (attributes.type === 'method' ? undefined : attributes.count);
      if (count !== undefined) {
        files
          .at(-1)
          ?.counts.push([
            Number(attributes.number ?? attributes.nr ?? attributes.num),
            Number(count),
          ]);
      }
    }
  });
  parser.on('text', (text) => {
    if (isInSource && text.trim() !== '') bases.push(text.trim());
  });

  parser.write(xml).close();
  return files;
}

/**
 * Writes jobs as a person would write them under `jobs:`, and edits one entry of an existing
 * `skein.yaml`. Does no I/O.
 */
import { isDeepStrictEqual } from 'node:util';
import { Document, isMap, isNode, isScalar, isSeq, parseDocument, visit } from 'yaml';
import type { work } from '../contracts/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { JobEntry, Jobs } from './jobs.ts';
import { jobService } from './services.ts';
import { parseSkeinFile } from './skein-file.ts';

const FORMAT = {
  lineWidth: 0,
  flowCollectionPadding: false,
  singleQuote: true,
  doubleQuotedAsJSON: true,
} as const;

/** The inverse of `configuredJobs`. The entry has no default values. */
export function jobEntry({ from, services, env, steps }: work.Job): JobEntry {
  return {
    ...(from !== undefined && { from }),
    ...(services.length > 0 && { services: services.map(serviceEntry) }),
    ...(Object.keys(env).length > 0 && { env }),
    steps: steps.map(stepEntry),
  };
}

/** Returns `NAME: ENTRY` as YAML without indentation. */
export function jobYaml(name: string, entry: Jobs[string]): string {
  const document = new Document({ [name]: entry }, { aliasDuplicateObjects: false });
  const services = document.getIn([name, 'services']);
  if (isSeq(services)) services.flow = services.items.every(isScalar);
  visit(document, {
    Scalar(_, node) {
      const text = String(node.value);
      // A block does not always keep leading white space, and other styles would fold the lines.
      if (text.includes('\n')) node.type = /^\S/.test(text) ? 'BLOCK_LITERAL' : 'QUOTE_DOUBLE';
    },
  });
  return document.toString(FORMAT);
}

/** Returns a file that has only this job. */
export function jobFile(name: string, entry: Jobs[string]): string {
  return `jobs:\n${prefixLines(jobYaml(name, entry), '  ')}`;
}

/**
 * Returns the text of `skein.yaml` with this entry under `jobs:`. Refuses an invalid file, and an
 * edit that would change more.
 */
export function withJobEntry(text: string, name: string, entry: Jobs[string]): Outcome<string> {
  const before = parseSkeinFile(text);
  if (!before.ok) return before;

  const edited = editJobs(text.replaceAll('\r\n', '\n'), name, entry);
  const after = parseSkeinFile(edited);
  if (
    after.ok &&
    isDeepStrictEqual(after.value, {
      ...before.value,
      jobs: { ...before.value.jobs, [name]: entry },
    })
  ) {
    return { ok: true, value: text.includes('\r\n') ? edited.replaceAll('\n', '\r\n') : edited };
  }
  return refuse({
    kind: 'missing',
    what: `the job ${name} cannot be edited without changing other parts of skein.yaml`,
    details: jobFile(name, entry).trimEnd().split('\n'),
    next: 'write these lines into skein.yaml yourself',
  });
}

/**
 * Printing the whole document would reformat it, so only the lines of the one entry are replaced
 * where that is possible.
 */
function editJobs(text: string, name: string, entry: Jobs[string]): string {
  const document = parseDocument(text);
  const whole = text === '' || text.endsWith('\n') ? text : `${text}\n`;
  const jobs = document.get('jobs');
  const isFlowFile = isMap(document.contents) && document.contents.flow === true;
  if (jobs === undefined && !isFlowFile) {
    return `${whole}${whole === '' ? '' : '\n'}${jobFile(name, entry)}`;
  }

  const pairs = isMap(jobs) && jobs.flow !== true ? jobs.items : [];
  const existing = pairs.find(({ key }) => String(key) === name);
  const { key, value } = existing ?? pairs.at(-1) ?? {};
  if (!isNode(key) || !isNode(value)) {
    document.setIn(['jobs', name], entry);
    return document.toString({ lineWidth: 0, verifyAliasOrder: false });
  }

  const start = whole.lastIndexOf('\n', key.range![0]) + 1;
  const end = whole.indexOf('\n', value.range![1] - 1) + 1;
  const indent = whole.slice(start, key.range![0]);
  const lines = prefixLines(jobYaml(name, entry), indent);
  if (existing === undefined) return whole.slice(0, end) + lines + whole.slice(end);
  // A job that is left out may be the user's own work, so it stays as a comment.
  const kept =
    entry === false
      ? whole.slice(start, end).replaceAll(new RegExp(`^${indent}`, 'gm'), '$&# ')
      : '';
  return whole.slice(0, start) + lines + kept + whole.slice(end);
}

export function prefixLines(text: string, prefix: string): string {
  return text.replaceAll(/(?<=^|\n)(?=[^\n])/g, prefix);
}

function serviceEntry({
  name,
  kind,
  rootPassword,
  ...settings
}: work.PrivateService): NonNullable<JobEntry['services']>[number] {
  const server = kind === 'command' ? 'other' : kind;
  const identity = jobService(name).kind === kind ? { name } : ({ name, server } as const);
  const defaults = new Map(Object.entries(jobService(identity)));
  const own = Object.entries({ ...settings, 'root-password': rootPassword }).filter(
    ([key, value]) => value !== defaults.get(key),
  );
  const entry = { ...identity, ...Object.fromEntries(own) };
  return Object.keys(entry).length === 1 ? name : entry;
}

function stepEntry({ name, run, ...rest }: work.JobStep): JobEntry['steps'][number] {
  if (name === undefined && Object.keys(rest).length === 0) return run;
  return { ...(name !== undefined && { name }), ...(run !== '' && { run }), ...rest };
}

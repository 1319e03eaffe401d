/**
 * `skein init`: writes skein.yaml and tries its jobs, or writes a starter fleet outside git. It
 * never overwrites a file.
 */
import { lstat, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buildRunRequest, resolveSettings } from '../../config/config.ts';
import { jobYaml } from '../../../../features/runs/config/write-jobs.ts';
import { isOutsideGit } from '../../git-directory.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import type { InitDocument } from '../../../shared/schema.ts';
import { changedLines, skeinYaml } from '../../config/skein-yaml.ts';
import { clean } from '../../../shared/terminal.ts';
import { isAttended } from '../../questions.ts';
import type { InitSite } from '../init-jobs.ts';
import {
  emit,
  EXIT,
  type ExitCode,
  fail,
  type Reply,
  type Surface,
  wantsJson,
} from '../../../shared/surface.ts';

const LINES_MAX = 40; // the most differing lines to show if the file exists

export async function initCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const writeStarter = async (): Promise<ExitCode> =>
    (await import('../../fleet/starter.ts')).writeStarter(flags, surface);
  if (flags.on('chat')) {
    return (await import('../../fleet/chat-starter.ts')).writeChatStarter(flags, surface);
  }
  if (flags.on('fleet') || flags.on('shards')) return writeStarter();
  const json = wantsJson(surface, flags.on('json'));
  const opened = await surface.openRuns(surface.cwd);
  if (!opened.ok) {
    return isOutsideGit(surface) ? writeStarter() : fail(surface, json, opened.problem);
  }
  const runs = opened.value;
  // Use only the built-in defaults: the empty objects stand for the environment and for an existing
  // skein.yaml.
  const settings = unwrap(resolveSettings(flags, {}, {}));
  const request = unwrap(buildRunRequest(surface.cwd, flags, {}, {}, settings));
  // Tests that cannot run yet must not keep the user from getting the file in which to name them.
  const prepared = unwrap(await runs.prepare({ ...request, allow: ['unusable-check'] }));
  const text = skeinYaml(prepared);
  const path = join(runs.repository, 'skein.yaml');

  if (flags.on('print')) {
    // Print the YAML even when piped, for `skein init --print > file`. `--json` prints the
    // document.
    if (flags.on('json')) emit(surface, true, initDocument(path, false, text), () => []);
    else surface.stdout.write(text);
    return 0;
  }
  try {
    await writeFile(path, text, { flag: 'wx' });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const exists = (await lstat(path).catch(() => null)) !== null;
    if (code !== 'EEXIST' && !exists) {
      throw new ProblemError({
        kind: 'missing',
        what: `skein.yaml cannot be written: ${message}`,
        next: 'skein init --print',
      });
    }
    const changes = changedLines(await readFile(path, 'utf8').catch(() => ''), text);
    const more = changes.length > LINES_MAX ? [`and ${changes.length - LINES_MAX} more lines`] : [];
    throw new ProblemError({
      kind: 'usage',
      what: `${path} already exists, and skein init never overwrites it`,
      next: 'skein init --print shows the generated file; rename yours to write it',
      details:
        changes.length === 0
          ? ['it is identical to the generated file']
          : ['the generated file differs in these lines:', ...changes.slice(0, LINES_MAX), ...more],
    });
  }
  if ((prepared.jobs ?? []).length > 0) {
    return tryJobs({ runs, flags, surface }, path, !json && isAttended(surface));
  }
  return {
    document: initDocument(path, true, text),
    text: () => [
      `wrote ${path}`,
      'It holds the detected defaults. Edit it, then run skein plan to see the effect.',
    ],
  };
}

/** With `mayAsk`, the results are printed at once, because questions about them may follow. */
async function tryJobs(site: InitSite, path: string, mayAsk: boolean): Promise<Reply> {
  const { jobResults, offerRemedies, print, resultLines, tryWrittenJobs } =
    await import('../init-jobs.ts');
  const wrote = `wrote ${clean(path)}`;
  if (mayAsk) print(site.surface, () => [wrote]);
  let tried = await tryWrittenJobs(site);
  if (tried.ok && mayAsk) {
    const first = jobResults(tried.value);
    print(site.surface, (style) => resultLines(first, style));
    tried = await offerRemedies(site, tried.value);
  }

  const document = initDocument(path, true, await readFile(path, 'utf8'));
  if (!tried.ok) {
    const { kind, what, details, next } = tried.problem;
    const lines = [
      `The jobs were not tried: ${what}`,
      ...details.map((line) => `  ${line}`),
      ...(next === '' ? [] : [`Next: ${next}`]),
      'skein run tries them before it starts an agent.',
    ].map(clean);
    const problem = { what, details: next === '' ? details : [...details, next] };
    return {
      document: { ...document, problem },
      text: () => (mayAsk ? lines : [wrote, ...lines]),
      exit: EXIT[kind],
    };
  }

  const jobs = jobResults(tried.value);
  const unusable = jobs.filter(({ result }) => result === 'unusable').map(({ name }) => name);
  const advice = unusable.map((name) =>
    clean(
      `The job ${name} would stop a run. Correct it under jobs: in skein.yaml, or write there: ${jobYaml(name, false).trim()}`,
    ),
  );
  if (advice.length === 0) {
    advice.push('The jobs are yours to edit in skein.yaml, and skein plan shows the effect.');
  }
  return {
    document: { ...document, jobs },
    text: (style) => (mayAsk ? advice : [wrote, ...resultLines(jobs, style), ...advice]),
    exit: unusable.length === 0 ? 0 : EXIT.missing,
  };
}

function initDocument(path: string, written: boolean, text: string): InitDocument {
  return { schema: 'skein.init.v1', path, written, text };
}

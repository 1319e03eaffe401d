/**
 * `skein doctor`: checks prerequisites and suggests fixes, without changing anything. Each check
 * yields a *finding*, with a subject (`about`), a description (`what`) and a suggested fix
 * (`next`). Its state is `fit` (passed), `less` (warning) or `missing` (failed).
 */
import { plural } from '../../../core/kernel/plural.ts';
import { displayName } from '../../../core/structures/plain-names.ts';
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Runs, Finding } from '../../../operations/repo/index.ts';
import { listHosts } from '../../../platform/stored-hosts.ts';
import type { HaltRow } from '../../../platform/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { resolveHome, isHomeNamed } from '../../shared/home.ts';
import { clusterAddress } from '../deployment.ts';
import { buildRunRequest, definedAgents, resolveSettings } from '../config/config.ts';
import { isOutsideGit } from '../git-directory.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { DoctorDocument } from '../../shared/schema.ts';
import { liftCommand, formatHalt } from '../../shared/summary.ts';
import { emit, type ExitCode, skeinFile, type Surface, wantsJson } from '../../shared/surface.ts';
import { beside, clean, pad, type Style, symbol, wrap } from '../../shared/terminal.ts';

const LINES_MAX = 6; // per finding; the JSON document has the full text
/**
 * Replaces some `about` values with clearer labels on a terminal. The JSON output keeps the
 * original values, because programs match on them.
 */
const LABELS: ReadonlyMap<string, string> = new Map([['at once', 'concurrency']]);
const NO_REPOSITORY: Finding = {
  about: 'repository',
  state: 'less',
  what: 'this directory is not in a git repository: fleets work here, but skein run needs one',
  next: 'skein init --fleet, or change into a repository',
};

/**
 * Examines a cluster if one is configured. Otherwise examines the state directory and, if there is
 * one, its git repository.
 */
export async function doctorCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const home = resolveHome(flags, surface);
  const cluster = flags.on('local') ? null : clusterAddress(flags, surface);
  if (cluster?.ok === false) throw new ProblemError(cluster.problem);
  if (cluster !== null && cluster.value !== null) {
    const { examineCluster } = await import('../cluster/doctor.ts');
    const node = flags.text('node') ?? (surface.env['SKEIN_NODE'] || undefined);
    const findings = await examineCluster({ ...cluster.value, node }, surface.now());
    return report([...findings, nodeVersion(surface)], null, json, surface);
  }
  const clusterOnlyFlag = ['store', 'nats', 'node', 'fleet'].find(
    (name) => flags.text(name) !== null,
  );
  if (clusterOnlyFlag !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `--${clusterOnlyFlag} is for a cluster`,
      next: 'pass --store postgres://..., without --local',
    });
  }
  if (!home.ok && isHomeNamed(flags, surface)) throw new ProblemError(home.problem);
  // The state directory is not the `.skein` folder of a git repository.
  if (
    home.ok &&
    !(basename(home.value) === '.skein' && existsSync(join(home.value, '..', '.git')))
  ) {
    return report(await examineWithoutGit(home.value, surface), null, json, surface);
  }
  if (!home.ok && isOutsideGit(surface)) {
    return report([NO_REPOSITORY, nodeVersion(surface)], null, json, surface);
  }
  const cwd = home.ok && isHomeNamed(flags, surface) ? dirname(home.value) : surface.cwd;
  const { examineMachine, missing } = await import('../../../operations/repo/doctor.ts');
  const [machine, opened] = await Promise.all([examineMachine(cwd), surface.openRuns(cwd)]);
  // If git is missing, opening the repository fails for the same reason. Report that only once.
  const isAlreadyReported =
    !opened.ok &&
    machine.some(({ state, next }) => state === 'missing' && next === opened.problem.next);
  const repositoryFindings = opened.ok
    ? await examineRepository(opened.value, flags, { ...surface, cwd })
    : isAlreadyReported
      ? []
      : [missing('repository', opened.problem)];
  const hosts = opened.ok ? await examineHosts(opened.value.home) : [];
  return report(
    [...repositoryFindings, ...hosts, ...machine],
    opened.ok ? opened.value.repository : null,
    json,
    surface,
  );
}

function report(
  findings: Finding[],
  repository: string | null,
  json: boolean,
  surface: Surface,
): ExitCode {
  const fit = findings.every(({ state }) => state !== 'missing');
  const document: DoctorDocument = {
    schema: 'skein.doctor.v1',
    fit,
    repository,
    versions: surface.versions,
    findings,
  };
  emit(surface, json, document, (style) => reportLines(document, style));
  // 4 is the exit code for a missing prerequisite.
  return fit ? 0 : 4;
}

/**
 * A state directory without a repository has no runs, so git, the sandbox and coding agents do not
 * matter.
 */
async function examineWithoutGit(home: string, surface: Surface): Promise<Finding[]> {
  const { examineHome } = await import('../../../operations/repo/doctor.ts');
  const { findings, halts } = await examineHome(dirname(home), [], surface.now(), home);
  return [
    ...halts.map(haltFinding),
    ...findings,
    ...(await examineHosts(home)),
    nodeVersion(surface),
  ];
}

function nodeVersion({ versions }: Surface): Finding {
  return { about: 'node', state: 'fit', what: versions.node, next: '' };
}

/**
 * Reports the hosts that need attention, and how many are running. Unreadable stores and
 * interrupted runs are left out, because they belong to the report of `examineHome`.
 */
async function examineHosts(home: string): Promise<Finding[]> {
  const { hosts } = listHosts(home);
  if (hosts.length === 0) return [];
  const { attention } = await (
    await import('../../../operations/directory/hosts.ts')
  ).inspectHosts(home, hosts);
  const running = hosts.filter(({ pid }) => pid !== null).length;
  return [
    ...attention.flatMap(({ kind, subject, what, next }): Finding[] =>
      kind === 'unreadable' || kind === 'interrupted'
        ? []
        : [{ about: subject, state: 'less', what, next }],
    ),
    { about: 'hosts', state: 'fit', what: `${running} of ${hosts.length} running`, next: '' },
  ];
}

function haltFinding(halt: HaltRow): Finding {
  return { about: 'halt', state: 'less', what: formatHalt(halt), next: liftCommand(halt) };
}

/** Checks the settings, the plan that `skein run` would make with them, and the state directory. */
async function examineRepository(
  runs: Runs,
  flags: Parsed,
  surface: Surface,
): Promise<readonly Finding[]> {
  const { examineHome, examinePlan, missing } = await import('../../../operations/repo/doctor.ts');
  const file = await skeinFile(runs.repository);
  const settings = resolveSettings(flags, surface.env, file.ok ? file.value : {});
  const request =
    file.ok && settings.ok
      ? buildRunRequest(surface.cwd, flags, surface.env, file.value, settings.value)
      : null;
  const failed = [file, settings, request].find((one) => one?.ok === false);
  const plan =
    failed?.ok === false
      ? [missing('settings', failed.problem)]
      : request?.ok === true
        ? examinePlan(await runs.prepare(request.value))
        : [];
  const { findings, halts } = await examineHome(runs.repository, await runs.list(), surface.now());

  const { examineModels } = await import('../../../operations/repo/doctor-models.ts');
  const defined = file.ok ? definedAgents(file.value, surface.env) : [];
  const selected = request?.ok === true ? request.value.agents : [];
  const agents = new Map([...defined, ...selected].map((agent) => [agent.name, agent]));
  return [
    ...halts.map(haltFinding),
    ...findings,
    ...plan,
    ...(await examineModels([...agents.values()], surface.cwd)),
  ];
}

function reportLines({ fit, repository, findings: all }: DoctorDocument, style: Style): string[] {
  const findings = all.map((finding) => ({
    ...finding,
    about: LABELS.get(finding.about) ?? displayName(finding.about),
  }));
  const notPassed = findings.filter(({ state }) => state !== 'fit');
  const passed = findings.filter(({ state }) => state === 'fit');
  const warnings = notPassed.filter(({ state }) => state === 'less').length;
  const verdict = [
    fit ? 'ready' : `not ready: ${plural(notPassed.length - warnings, 'problem')}`,
    ...(warnings === 0 ? [] : [plural(warnings, 'warning')]),
  ].join(', ');
  const width = 2 + Math.max(...findings.map(({ about }) => about.length));
  return [
    `${style.paint(fit ? 'strong' : 'alarm', verdict)}${repository === null ? '' : `  ${style.paint('dim', clean(repository))}`}`,
    ...[...notPassed]
      .toSorted((a, b) => Number(a.state === 'less') - Number(b.state === 'less'))
      .flatMap((one) => ['', ...problemLines(one, style)]),
    '',
    ...passed.flatMap(({ about, what }) =>
      beside(
        style,
        `  ${symbol(style, 'success')} ${pad(clean(about), width)}`,
        width + 4,
        clean(what),
        LINES_MAX,
      ).map((line) => style.paint('dim', line)),
    ),
  ];
}

function problemLines({ about, state, what, next }: Finding, style: Style): string[] {
  const mark = style.paint('alarm', symbol(style, state === 'missing' ? 'refused' : 'open'));
  return [
    `  ${mark} ${style.paint('strong', clean(about))}`,
    ...wrap(style, clean(what), 4),
    // Not wrapped, so that it can be copied.
    ...(next === '' ? [] : [`    ${style.paint('dim', 'next:')}  ${clean(next)}`]),
  ];
}

/** `skein halt`, `reduce`, `freeze` and `thaw`: one order each, and what everybody with programs said to it. */
import { existsSync, realpathSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { Fleet } from '../../../operations/repo/index.ts';
import type { HaltReport, HaltRow, Outcome, ResumeReport } from '../../../platform/index.ts';
import { hostId } from '../../../platform/host-address.ts';
import { HALT_SCOPES, isHaltScope } from '../../../core/protocol/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import { participantName } from './participant-name.ts';
import { endOf, haltWords, iso, wholeOf } from '../../shared/summary.ts';
import { openState } from '../../shared/home.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, plural, type Style } from '../../shared/terminal.ts';

const NAMES_MAX = 20; // a line that can be read; the document has all

export type Level = HaltReport['level'];

/** What a word names: a run by its number, anything by its kind, all of it when nothing is named: a stop that asks is too slow. */
export function scopeOf(word: string | undefined): Outcome<string> {
  if (word === undefined || word === 'all') return { ok: true, value: 'global' };
  const scope = word
    .replace(/^(?=[1-9]\d{0,8}$)/, 'run/')
    .replace(/^(?:fleet|flow)\//, 'host/flow/')
    .replace(/^agent:([^/]+)\//, 'agent/$1:') // not agent/<fleet>/<name>, which a halt of an agent called <fleet> would cover
    .replace(/^host:/, 'host/');
  if (isHaltScope(scope)) return { ok: true, value: scope };
  const [, realm, name] = /^host\/([\w-]+)\/(.+)$/s.exec(scope) ?? [];
  if (realm !== undefined) return { ok: true, value: `host/${hostId(realm, name!)}` }; // a scope cannot hold every name
  return usage(
    `"${word}" is not a halt target: use all, a run number, fleet/NAME, agent:FLEET/NAME, or a name that starts with ${HALT_SCOPES.join('/, ')}/`,
    'skein halt agent/a17',
  );
}

/** The file of `--key`; null = the repository's own key. What loosens asks for it each time: no open terminal is enough. */
export function keyOf(flags: Parsed, surface: Surface): string | null {
  const path = flags.text('key');
  return path === null ? null : resolve(surface.cwd, path);
}

/** Whose halt it is. Halting asks for nothing. */
export function haltingKeyOf(flags: Parsed, surface: Surface): string | null {
  // The personal key of whoever started a server does not sign for its users, and its passphrase prompt must not delay a halt.
  const usual = surface.env['SKEIN_ON_BEHALF_OF'] === undefined ? surface.env['SKEIN_OPERATOR_KEY'] : undefined;
  return keyOf(flags, surface) ?? (usual === undefined ? null : resolve(surface.cwd, usual));
}

/** Exit 0: everybody acknowledged, or nobody was there to. 1: somebody is listed by name, or nobody at work has that name. */
export async function order(level: Level, flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const scope = scopeOf(flags.words[0]);
  if (!scope.ok) return fail(surface, json, scope.problem);
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  const asked = { scope: scope.value, level, reason: flags.text('reason') ?? '', key: haltingKeyOf(flags, surface) };
  const ordered = await here.value.halt(asked);
  if (!ordered.ok) return fail(surface, json, ordered.problem);
  const report = await withEnclosingRuns(await withStoppedAgents(ordered.value, here.value), here.value, flags, surface);
  const sound =
    report.unreached === undefined && report.answers.every(({ acknowledged, left }) => acknowledged && left.length === 0);
  emit(surface, json, { schema: 'skein.halt.v1', ...report, everybody: sound }, (style) => reportText(report, style));
  return sound && !isMismatch(report) ? 0 : 1;
}

/** Only running programs declare a label such as `venue/x`, so while nothing runs it cannot be called wrong. */
export function isMismatch({ scope, unknown }: HaltReport): boolean {
  return unknown !== undefined && (unknown.length > 0 || !/^(?:venue|strategy|symbol|client)\//.test(scope));
}

/** An agent of a stopped flow is a match too: the halt keeps it from starting. */
async function withStoppedAgents(report: HaltReport, { home }: Fleet): Promise<HaltReport> {
  const { unknown, ...matched } = report;
  if (unknown === undefined || !report.scope.startsWith('agent/')) return report;
  const { readFlows } = await import('../../../features/flow/inspect.ts');
  const scopes = readFlows(home).flows.flatMap(({ name: flow, status }) =>
    status.agents.flatMap(({ name }) => [`agent/${name}`, `agent/${flow}:${name}`]),
  );
  return scopes.includes(report.scope) ? matched : report;
}

/** `SKEIN_HOME` or a nearer `.skein` hides the repository's own state directory, whose runs the user may mean too. */
async function withEnclosingRuns(report: HaltReport, { home }: Fleet, flags: Parsed, { cwd }: Surface): Promise<HaltReport> {
  if (flags.text('home') !== null || report.scope !== 'global') return report;
  let top = cwd;
  while (!existsSync(join(top, '.git')) && dirname(top) !== top) top = dirname(top);
  const other = join(top, '.skein');
  if (!existsSync(other) || realpathSync(other) === realpathSync(home)) return report;
  const { isHomeBusy } = await import('../../../platform/halt/halts.ts');
  return isHomeBusy(other) ? { ...report, unreached: [...(report.unreached ?? []), other] } : report;
}

export async function list(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  const rows = await here.value.halts();
  if (!rows.ok) return fail(surface, json, rows.problem);
  const halts = rows.value.map((row) => ({ ...row, at: iso(row.at) }));
  emit(surface, json, { schema: 'skein.halts.v1', halts }, (style) =>
    halts.length === 0 ? ['nothing is halted'] : rows.value.map((row) => rowText(row, style)),
  );
  return 0;
}

/** What had to stop for these, and goes on without them. */
export async function endText(fleet: Fleet, rows: readonly HaltRow[]): Promise<readonly string[]> {
  const lines: string[] = [];
  for (const row of rows) {
    // oxlint-disable-next-line no-await-in-loop -- a few
    const explained = await fleet.explain('', row.id);
    const said = explained.ok
      ? explained.value.lines.filter(({ kind, what }) => kind === 'acknowledged' && what !== 'stopped nothing')
      : [];
    lines.push(haltWords(row), ...said.map(({ who, what }) => `  ${participantName(who)} ${what}`));
    const who = isOfMesh(row.scope) ? 'all agents answer again, and their programs resume in stages' : 'agents resume in stages';
    lines.push(
      row.level === 'FROZEN' || (!mayHaveRuns(fleet) && !isOfMesh(row.scope))
        ? 'Once it is lifted, all work resumes immediately.'
        : `Once it is lifted, ${who}: 10 %, then 50 %, then all.`,
    );
  }
  return lines;
}

/** False for a state directory that has only flows, fleets or other hosts. They continue by themselves, and not in stages. */
export function mayHaveRuns({ home }: Fleet): boolean {
  return ['runs', 'mesh'].some((entry) => existsSync(join(home, entry))) || !existsSync(join(home, 'hosts'));
}

/** Agents of a live mesh answer again together, because they are ready at one instant; what goes in stages are their programs. */
export function isOfMesh(scope: string): boolean {
  return /^(?:mesh$|sector\/|cluster\/)/.test(scope);
}

export function rowText({ id, scope, level, by, reason, at, confirmed }: HaltRow, style: Style): string {
  const words = reason === '' ? '' : `: ${clean(reason)}`;
  const since = at === 0 ? '' : ` since ${iso(at)}`; // nobody knows when a row was written that nobody believes
  const half = confirmed.length === 0 ? '' : `  (resume confirmed by ${confirmed.join(', ')})`;
  return `${style.paint('strong', id)}  ${style.paint('alarm', level)} ${clean(wholeOf(scope))}${since} by ${clean(by)}${words}${half}`;
}

/** `nodes` counts those who were asked, if the halt is a cluster's. */
export function reportText(report: HaltReport, style: Style, nodes: string | null = null): string[] {
  const { id, scope, level, answers, acknowledgedMs, durableMs, fenced, resumeNeeds, roles, by, unknown } = report;
  if (id === 'halt/pending') {
    return [
      `${style.paint('alarm', 'HALTED')} everything, although the order could not be recorded: ${clean(report.reason)}`,
      `nothing is running and nothing can start${fenced === 0 ? '' : `; killed ${plural(fenced, 'process group')}`}`,
      `${style.paint('dim', 'next:')}  free space or repair the disk; \`skein halt --list\` then records the halt and shows its number`,
    ];
  }
  const lines = [
    `${style.paint('strong', id)}  ${style.paint('alarm', level)} ${clean(wholeOf(scope))}  durable after ${durableMs} ms`,
  ];
  if (answers.length === 0 && fenced === 0 && unknown === undefined)
    lines.push(`nothing${scope === 'global' ? '' : ` in ${clean(scope)}`} is running: the halt blocks the next start`);
  for (const top of report.elsewhere ?? [])
    lines.push(
      style.paint(
        'alarm',
        `Skein is running in another working tree, which this halt does not cover: run skein halt in ${clean(top)}`,
      ),
    );
  if (unknown !== undefined) {
    const there = unknown.length === 0 ? '' : ` (running: ${unknown.slice(0, NAMES_MAX).join(', ')})`;
    const what = `nothing that is running matches ${scope}, so nothing was stopped${hint(scope, unknown)}${there}`;
    lines.push(style.paint('alarm', clean(what)), `the halt still applies to anything that starts as ${clean(scope)}`);
  } else if (acknowledgedMs !== null)
    lines.push(
      `${nodes ?? `all hosts${report.unreached === undefined ? '' : ' of this state directory'}`} acknowledged after ${acknowledgedMs} ms`,
    );
  for (const name of report.unreached ?? []) {
    const remedy = name.startsWith('host/')
      ? 'it uses another state directory; run skein halt there'
      : `run skein halt --home ${name}${nodes === null ? '' : ' --local'}`;
    lines.push(style.paint('alarm', clean(`  not stopped: ${name}: ${remedy}`)));
  }
  for (const { who, host, acknowledged, stopped, left, detail } of answers) {
    const said = acknowledged ? `acknowledged${detail === '' ? '' : `, ${detail}`}` : style.paint('alarm', detail);
    const names = stopped.length === 0 ? ', nothing to stop' : `, stopped ${stopped.slice(0, NAMES_MAX).map(labelOf).join(', ')}`;
    const more = stopped.length > NAMES_MAX ? ` and ${stopped.length - NAMES_MAX} more` : '';
    lines.push(`  ${clean(host ?? participantName(who))}  ${said}${acknowledged ? names : ''}${more}`);
    for (const name of left) lines.push(`    ${style.paint('alarm', 'did not stop')}  ${clean(name)}`);
  }
  if (fenced > 0) lines.push(`killed ${plural(fenced, 'process group')} of hosts that did not answer`);
  if (level === 'KILLED') return [...lines, '--kill is permanent: this halt cannot be lifted'];
  const who = resumeNeeds === 1 ? `the key of ${roles.join(' or ')}` : `${resumeNeeds} operators from ${roles.join(', ')}`;
  const takes = level === 'FROZEN' && resumeNeeds > 1 ? `${by}, who froze it, or ${who}` : `${who}; halted by ${by}`;
  const isOpen = nodes !== null && roles.join() === 'operator';
  return [...lines, `${style.paint('dim', 'to lift it:')}  ${endOf(report)}${isOpen ? '' : `  (requires ${takes})`}`];
}

/** `fix-12` of `fix-12 (da1599b9580f-18)`: the rest tells two programs of one task apart. */
function labelOf(name: string): string {
  return clean(name.replace(/ \([\da-f]+-\d+\)$/, ''));
}

/** A run that was drained or stopped does not begin again by itself. */
export function runGoesOn(scope: string): string {
  return `${scope.startsWith('run/') ? `skein resume ${scope.slice('run/'.length)}` : 'skein resume'}  (if the halt stopped a run)`;
}

/** One confirmed, others have to. */
export function waitsFor({ id, confirmed, needs, until }: ResumeReport): string {
  const lapses = until === null ? '' : ` before ${iso(until)}`;
  return `${id} is still active: confirmed by ${confirmed.join(', ')}, ${confirmed.length} of ${needs}; the other operators must run the same command with their keys${lapses}`;
}

/**
 * `skein mesh`: starts, stops and administers a standalone mesh, which is one process of numbered agents on this machine. Most
 * subcommands build a request for `askMesh`, which sends it to that process and prints the answer.
 *
 * The subcommands `members`, `act` and `gather` address the named members of a fleet instead. Arguments that are not a subcommand
 * are sent as a natural-language sentence.
 */
import { writeFile } from 'node:fs/promises';
import { join, resolve as path } from 'node:path';
import {
  callMesh,
  meshIsLive,
  type MeshReport,
  openMesh,
  programPriceNotes,
  programsFor,
  restoreBackup,
  serveMesh,
} from '../../../../compat/mesh/index.ts';
import { normalizeMeshTarget } from '../../../../operations/mesh-targets.ts';
import { findProjectRoot } from '../../../../platform/index.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import { checkLimitTargets } from '../../../../features/run/config/limits.ts';
import { resolveSettings } from '../../config/config.ts';
import { checkSubcommandFlags, type Parsed } from '../../../shared/flags.ts';
import { askMesh, memberCommandsIfFleet, delay, watchMesh } from '../client.ts';
import { hint } from '../../../shared/nearest.ts';
import { AGENTS_MAX, MESH_FLAGS } from '../../help/mesh-flags.ts';
import { parseOnCallHours } from '../on-call.ts';
import { sendSentence } from '../sentence.ts';
import { emit, type ExitCode, skeinFile, streamStyle, type Surface, wantsJson } from '../../../shared/surface.ts';

const ACTIONS = [
  'status',
  'up',
  'down',
  'freeze',
  'thaw',
  'add',
  'exclude',
  'include',
  'calibrate',
  'daily',
  'kpis',
  'incidents',
  'conflicts',
  'resolve',
  'kill',
  'jobs',
  'answer',
  'cancel',
  'on-call',
  'backup',
  'restore',
  'report',
  'members',
  'token',
  'act',
  'clear',
  'gather',
  'revoke',
  'register',
  'public-key',
];
const SHUTDOWN_POLL_MS = 100;
const SHUTDOWN_POLLS_MAX = 600; // one minute, because a mesh that is still starting completes its start before it stops

export async function meshCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const [action = 'status', ...words] = flags.words;
  const [first] = words;
  switch (action) {
    case 'members':
      if (first !== undefined) {
        throw new ProblemError({ kind: 'usage', what: `unexpected argument "${first}"`, next: 'skein mesh members' });
      }
      return (await import('../members.ts')).listMembers(flags, surface);
    case 'revoke':
      if (first === undefined) {
        throw new ProblemError({
          kind: 'usage',
          what: 'revoke needs a name, a public key or a token',
          next: 'skein mesh members --json',
        });
      }
      return (await import('../members.ts')).revokeKeys(words, flags, surface);
    case 'clear':
      if (words.length !== 1) {
        throw new ProblemError({ kind: 'usage', what: 'clear needs one contract', next: 'skein mesh members' });
      }
      return (await import('../members.ts')).clearValues(first!, flags, surface);
    case 'register':
      if (words.length !== 2) {
        throw new ProblemError({ kind: 'usage', what: 'register needs a name and a URL', next: 'skein mesh --help' });
      }
      return (await import('../function-members.ts')).registerFunction(first!, words[1]!, flags, surface);
    case 'public-key':
      if (first !== undefined) {
        throw new ProblemError({ kind: 'usage', what: `unexpected argument "${first}"`, next: 'skein mesh public-key' });
      }
      return (await import('../function-members.ts')).printPublicKey(flags, surface);
    case 'token':
      return (await import('../member-token.ts')).createMemberToken(flags, surface);
    case 'act':
    case 'gather':
      return (await import('../member-calls.ts'))[action](flags, surface);
    case 'status':
      return askMesh({ verb: 'status', target: normalizeMeshTarget(first ?? 'mesh') ?? 'mesh' }, flags, surface);
    case 'up':
      return up(flags, surface);
    case 'down': {
      const code = await askMesh({ verb: 'down' }, flags, surface);
      if (code !== 0) return code;
      // Wait until the mesh has closed its files, so that a restore or a new mesh can follow immediately.
      for (let polls = 0; polls < SHUTDOWN_POLLS_MAX && meshIsLive(findProjectRoot(surface.cwd)); polls++) {
        await delay(surface, SHUTDOWN_POLL_MS);
      }
      return code;
    }
    case 'daily':
    case 'kpis':
      if ((await memberCommandsIfFleet(flags, surface)) === null) return askMesh({ verb: action }, flags, surface);
      if (first !== undefined) {
        throw new ProblemError({ kind: 'usage', what: `unexpected argument "${first}"`, next: `skein mesh ${action}` });
      }
      return (await import('../member-reports.ts')).printReport(action, flags, surface);
    case 'incidents':
      if ((await memberCommandsIfFleet(flags, surface)) === null) return askMesh({ verb: action }, flags, surface);
      return (await import('../member-incidents.ts')).printIncidents(flags, surface);
    case 'conflicts': {
      if ((await memberCommandsIfFleet(flags, surface)) !== null) {
        return (await import('../member-incidents.ts')).printConflicts(first, flags, surface);
      }
      const type = flags.text('type');
      const hours = flags.number('hours');
      const before = flags.text('before');
      const filters = {
        ...(first === undefined
          ? {}
          : { target: /^\d+$/.test(first) ? `agent/${first}` : (normalizeMeshTarget(first) ?? 'mesh') }),
        ...(type === null ? {} : { type }),
        ...(hours === null ? {} : { hours }),
        ...(before === null ? {} : { before }),
      };
      return askMesh({ verb: 'conflicts', open: flags.on('open'), ...filters }, flags, surface);
    }
    case 'resolve':
      if (words.length < 2) {
        throw new ProblemError({
          kind: 'usage',
          what: 'resolve needs a conflict id and a note on how it was resolved',
          next: 'skein mesh conflicts --open',
        });
      }
      return askMesh({ verb: 'resolve', target: words[0]!, text: words.slice(1).join(' ') }, flags, surface);
    case 'freeze':
    case 'thaw': {
      const members = await memberCommandsIfFleet(flags, surface);
      if (members === null) return askMesh({ verb: action, target: normalizeMeshTarget(first) ?? 'mesh' }, flags, surface);
      if (words.length > 1) {
        throw new ProblemError({ kind: 'usage', what: `unexpected argument "${words[1]}"`, next: 'skein help mesh' });
      }
      return members.changeMembers(action === 'thaw' ? 'heal' : 'quarantine', first, flags, surface);
    }
    case 'calibrate':
      return askMesh({ verb: 'calibrate', target: normalizeMeshTarget(words[0]) ?? 'mesh' }, flags, surface);
    case 'add': {
      const count = Number(words[0] ?? 1_000);
      if (!Number.isInteger(count) || count < 1 || count > AGENTS_MAX) {
        throw new ProblemError({
          kind: 'usage',
          what: `invalid agent count "${words[0]}": expected 1 to ${AGENTS_MAX}`,
          next: 'skein mesh add 1000',
        });
      }
      const agentClass = flags.value<string>('class') ?? 'A';
      // With `existing`, the new agents fill existing clusters first.
      return askMesh({ verb: 'add', count, target: `class/${agentClass}`, existing: flags.on('existing') }, flags, surface);
    }
    case 'exclude':
    case 'include':
      return askMesh({ verb: action, target: words[0] ?? '', capability: words[1] ?? '' }, flags, surface);
    case 'kill': {
      // An argument such as `1%` is the share of agents to kill. It is sent as `count`.
      const share = words.find((word) => /^\d+(\.\d+)?%$/.test(word));
      const target = normalizeMeshTarget(words.find((word) => word !== share)) ?? 'mesh';
      if (Number.parseFloat(share ?? '0') > 100) {
        throw new ProblemError({
          kind: 'usage',
          what: `cannot kill ${share} of the agents: the maximum is 100%`,
          next: 'skein mesh kill 1%',
        });
      }
      if (share === undefined && target === 'mesh') {
        throw new ProblemError({
          kind: 'usage',
          what: 'kill needs a percentage, a sector, a cluster, an agent or a host',
          next: 'skein mesh kill 1%',
        });
      }
      return askMesh(
        { verb: 'kill', target, ...(share === undefined ? {} : { count: Number.parseFloat(share) }) },
        flags,
        surface,
      );
    }
    case 'jobs': {
      const job = Number(first ?? 0);
      if (!Number.isInteger(job)) {
        throw new ProblemError({ kind: 'usage', what: `invalid job number "${first}"`, next: 'skein mesh jobs' });
      }
      return askMesh(first === undefined ? { verb: 'jobs' } : { verb: 'job', job }, flags, surface);
    }
    case 'answer':
    case 'cancel': {
      const job = Number(first);
      const text = words.slice(1).join(' ');
      if (!Number.isInteger(job) || (action === 'answer' && text === '')) {
        throw new ProblemError({
          kind: 'usage',
          what: `${action} needs a job number${action === 'answer' ? ' and an answer' : ''}`,
          next: `skein mesh ${action} 3 "yes"`,
        });
      }
      const name = surface.env['USER'] ?? 'operator';
      return askMesh({ verb: action, job, text, name }, flags, surface);
    }
    case 'on-call': {
      const windows = parseOnCallHours(words.slice(1).join(' ') || 'always');
      if (first === undefined || windows === null) {
        throw new ProblemError({
          kind: 'usage',
          what: 'on-call needs a name and hours such as "mon-fri 9-17", "always" or "off"',
          next: 'skein mesh on-call ann "mon-fri 9:00-17:00"',
        });
      }
      const capability = flags.text('capability');
      return askMesh(
        {
          verb: 'on-call',
          name: first,
          windows,
          // The capabilities whose requests this person approves in advance.
          consents: flags.all('consents'),
          ...(capability === null ? {} : { capability }),
        },
        flags,
        surface,
      );
    }
    case 'report': {
      const file = path(surface.cwd, first ?? 'mesh-report.html');
      if ((await memberCommandsIfFleet(flags, surface)) === null) return report(file, json, surface);
      return (await import('../member-incidents.ts')).writeReport(file, flags, surface);
    }
    case 'backup':
    case 'restore':
      if (first === undefined) {
        throw new ProblemError({ kind: 'usage', what: `${action} needs a file`, next: `skein mesh ${action} mesh.backup` });
      }
      if (action === 'restore' && !meshIsLive(findProjectRoot(surface.cwd))) {
        return restore(path(surface.cwd, first), json, surface);
      }
      return askMesh({ verb: action, text: path(surface.cwd, first) }, flags, surface);
    default: {
      // A single word is probably a mistyped subcommand, unless it answers the mesh's request for confirmation.
      if (flags.words.length === 1 && !action.includes(' ') && !/^(yes|yeah|no|nope|ok|okay|sure)\W*$/i.test(action)) {
        throw new ProblemError({
          kind: 'usage',
          what: `unknown mesh command "${action}"${hint(action, ACTIONS)}`,
          next: `skein mesh [${ACTIONS.join('|')}], or a sentence`,
        });
      }
      unwrap(checkSubcommandFlags('mesh', 'sentence', MESH_FLAGS, flags));
      return sendSentence(flags, surface);
    }
  }
}

async function restore(file: string, json: boolean, surface: Surface): Promise<ExitCode> {
  const done = unwrap(await restoreBackup(file, join(findProjectRoot(surface.cwd), '.skein')));
  const { agents, records, started } = done;
  emit(surface, json, { schema: 'skein.mesh-restore.v1', ...done }, (style) => [
    `restored ${agents} agents and ${records} records`,
    `${style.paint('dim', 'next:')}  skein mesh up --agents ${started}`,
  ]);
  return 0;
}

async function report(file: string, json: boolean, surface: Surface): Promise<ExitCode> {
  const answer = unwrap(await callMesh(findProjectRoot(surface.cwd), { verb: 'report' }));
  const { meshPage } = await import('../../../report/mesh-page.ts');
  await writeFile(file, meshPage(answer.data as MeshReport));
  emit(surface, json, { schema: 'skein.mesh-report.v1', file, synthetic: answer.synthetic === true }, () => [file]);
  return 0;
}

/**
 * Starts a mesh and runs it until a signal or `skein mesh down` arrives. The command socket is opened first, so that a second
 * mesh cannot start meanwhile. `hosts` is the number of worker threads. The agents are `synthetic` if they run none of the user's
 * code.
 */
async function up(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const projectRoot = findProjectRoot(surface.cwd);
  const agents = flags.number('agents') ?? 30_000;
  const hosts = flags.number('hosts') ?? 2;
  const port = flags.number('listen');
  // What the agents run: the path of the user's module, or a name such as `none`.
  const work = flags.text('work') ?? 'none';
  const programs = unwrap(
    programsFor(flags.all('agent'), flags.all('pass-env'), {
      cwd: surface.cwd,
      path: surface.env['PATH'] ?? '',
      env: surface.env,
    }),
  );
  const settings = unwrap(resolveSettings(flags, surface.env, {}));
  unwrap(checkLimitTargets(flags, Object.keys(programs)));
  const { agentsMax, costMax, allowances } = settings;
  const isSandboxOff =
    flags.on('no-sandbox') ||
    (Object.keys(programs).length > 0 && unwrap(await skeinFile(projectRoot)).sandbox?.enabled === false);
  const alreadyRunning = {
    kind: 'refused',
    what: 'a mesh is already running here',
    details: [],
    next: 'skein status mesh',
  } as const;
  if (meshIsLive(projectRoot)) throw new ProblemError(alreadyRunning);
  let requestStop = (): void => {};
  const stopRequested = new Promise<void>((resolve) => (requestStop = resolve));
  const server = await serveMesh(projectRoot, () => requestStop()).catch((error: unknown) => {
    if (meshIsLive(projectRoot)) return null; // another mesh started at the same time
    throw error;
  });
  if (server === null) throw new ProblemError(alreadyRunning);
  try {
    const style = streamStyle(surface, surface.stderr);
    surface.stderr.write(
      `${style.paint('dim', `starting ${agents} agents in ${hosts} host threads and measuring the path to each`)}\n`,
    );
    for (const note of programPriceNotes(programs, surface.env)) surface.stderr.write(`note: ${note}\n`);
    const mesh = await openMesh({
      agents,
      hosts,
      work: /[./\\]/.test(work) ? path(surface.cwd, work) : work,
      home: join(projectRoot, '.skein'),
      programs,
      sandbox: !isSandboxOff,
      limits: { agentsMax: agentsMax.value, costMax: costMax.value, allowances },
      // `place` is the working directory of the agents' programs. `tell` is a shell command that notifies a person of a question.
      place: surface.cwd,
      ...(flags.text('tell') === null ? {} : { tell: flags.text('tell')! }),
    });
    let address: string | null = null;
    try {
      if (port !== null) address = await mesh.listen(port);
    } catch (error) {
      await mesh.close();
      throw new ProblemError({ kind: 'missing', what: (error as Error).message, next: 'skein mesh up --listen 0' });
    }
    server.up(mesh);
    const stopListening = surface.onSignal(() => requestStop());
    const { synthetic } = mesh;
    const document = {
      schema: 'skein.mesh-up.v1',
      agents: mesh.size,
      synthetic,
      hosts,
      work,
      pid: process.pid,
      place: projectRoot,
      address,
    };
    emit(surface, json, document, (outputStyle) => [
      `${outputStyle.paint('strong', `${mesh.size} ${synthetic ? 'synthetic ' : ''}agents are up`)}  ${outputStyle.paint('dim', 'in another terminal: skein status mesh, skein broadcast "...", skein ask "...", skein mesh down')}`,
      ...(address === null ? [] : [outputStyle.paint('dim', `${address}/metrics, /healthz and /readyz`)]),
    ]);
    // On a terminal, show the same live view as `skein top`.
    if (!json) void watchMesh(surface, stopRequested);
    await stopRequested;
    stopListening();
    await mesh.close();
    return 0;
  } finally {
    await server.close();
  }
}

/**
 * The checks behind `skein doctor`: whether this machine and this repository can run Skein, and how
 * to fix what is wrong. It reuses the detection code of each feature. It starts no agent, uses no
 * network and changes nothing in the repository.
 */
import { homedir } from 'node:os';
import { join } from 'node:path';
import { StoreError } from '../../core/ports/store.ts';
import {
  isInstalled,
  modelInstallCommand,
  OPENAI_COMPATIBLE,
} from '../../features/runs/agents/io/model/model-config.ts';
import { PRESETS } from '../../features/runs/agents/io/presets/preset-table.ts';
import { agentsOnPath, detectLogin } from '../../features/runs/agents/io/presets/resolve-agent.ts';
import { NO_CHECKS } from '../../features/runs/index.ts';
import { userPath } from '../../features/runs/workspace/io/environment/env.ts';
import { direct } from '../../runtime/embedded/exec.ts';
import {
  cacheHome,
  cloneHome,
  mayCreate,
  repositoryPlaces,
} from '../../runtime/embedded/places.ts';
import { gitVersion } from '../../features/runs/workspace/io/repository/open.ts';
import { readStoreStatus } from '../../runtime/embedded/store/reading.ts';
import { detectSandbox, outboundLimit } from '../../runtime/embedded/supervisor/sandbox.ts';
import { sandboxRemedy } from '../../runtime/embedded/supervisor/remedy.ts';
import { agentSandboxProblem } from '../../features/runs/workspace/agent-sandbox.ts';
import { Halts } from '../../platform/halt/halts.ts';
import { unavailableNote } from '../../features/runs/plan/prepare.ts';
import {
  freeBytesAt,
  diskSpaceProblem,
  directorySize,
  unwritableCacheProblem,
} from '../../features/runs/plan/disk-space.ts';
import type { HaltRow } from '../../platform/halt/types.ts';
import type { Outcome, Problem } from '../../platform/types.ts';
import type { Prepared, RunRow } from '../../features/runs/types.ts';
import { EXTRAS } from './optional-packages.ts';
import { untestedVersion } from './package-versions.ts';
import { MISSING_LEDGER_TEXT, findLedgerStores } from '../ledger/verify-all.ts';

export interface Finding {
  /** What was checked, such as `git` or `sandbox`. */
  readonly about: string;
  /**
   * `fit`: no problem. `less`: a warning, because Skein is limited or something awaits a person.
   * `missing`: runs cannot start.
   */
  readonly state: 'fit' | 'less' | 'missing';
  /** The result of the check, as text for the user. */
  readonly what: string;
  /** What to do, or '' if nothing is needed. */
  readonly next: string;
}

const OPEN_FILES_MIN = 1024; // the Linux default, which test runners assume
// A record that is further in the future than this suggests a wrong clock.
const CLOCK_BEHIND_MS = 60_000;
const SHOWN_MAX = 5; // findings shown per kind; further ones are only counted

const passed = (about: string, what: string): Finding => ({ about, state: 'fit', what, next: '' });
const warning = (about: string, what: string, next: string): Finding => ({
  about,
  state: 'less',
  what,
  next,
});

export function missing(about: string, { what, details, next }: Problem): Finding {
  return { about, state: 'missing', what: [what, ...details].join('; '), next };
}

export async function examineMachine(cwd: string): Promise<readonly Finding[]> {
  const [git, sandbox, files] = await Promise.all([
    gitVersion({ exec: direct }, '/'),
    checkSandbox(),
    checkOpenFiles(),
  ]);
  return [
    passed('node', process.versions.node),
    git.ok
      ? passed('git', git.version.replace('git version ', ''))
      : { about: 'git', state: 'missing', what: git.message, next: git.todo },
    sandbox,
    await checkCache(),
    ...checkHome(),
    ...(await checkAgents()),
    files,
    checkOptionalPackages(cwd),
  ];
}

async function checkSandbox(): Promise<Finding> {
  const { mode, why } = await detectSandbox();
  if (mode === 'full') {
    return passed(
      'sandbox',
      ['full', why, await outboundLimit()].filter((text) => text !== '').join('; '),
    );
  }
  return warning(
    'sandbox',
    `${mode}: agents and checks start only with --no-sandbox (${why})`,
    sandboxRemedy(why),
  );
}

/**
 * Reports the free space for agents' clones, and warns if they are in a hidden directory that the
 * user did not choose.
 */
async function checkCache(): Promise<Finding> {
  const problem = unwritableCacheProblem();
  if (problem !== null) {
    return { about: 'cache', state: 'missing', what: problem.what, next: problem.next };
  }

  const cache = cacheHome();
  const clones = cloneHome();
  const free = `${((await freeBytesAt(clones)) / 1e9).toFixed(0)} GB free`;
  if (clones === cache && /[/\\]\./.test(cache) && process.env.SKEIN_CACHE !== cache) {
    return warning(
      'cache',
      `${cache}, ${free}: tools that skip hidden directories will find no files in the clones there`,
      'set SKEIN_CACHE to a directory that is not hidden',
    );
  }
  return passed(
    'cache',
    clones === cache ? `${cache}, ${free}` : `${cache}, clones in ${clones}, ${free}`,
  );
}

function checkHome(): Finding[] {
  if (mayCreate(homedir())) return [];
  const what = `${homedir()} is read-only, so agent programs cannot create their state folders there`;
  return [warning('home', what, 'set HOME to a writable directory')];
}

/**
 * Reports each agent CLI on PATH and its login. `seen` is where a login was found, or null.
 * `hidden` is a cloud provider's credentials folder that the sandbox hides, or null.
 */
async function checkAgents(): Promise<readonly Finding[]> {
  const found = agentsOnPath(userPath(process.env)).map(({ name }) => ({
    name,
    ...detectLogin(name, process.env),
  }));
  if (found.length === 0) {
    return [
      warning(
        'agents',
        'none on PATH: Skein can find work and apply automatic fixes, but your own tasks need an agent',
        `install one of ${PRESETS.map(({ name }) => name).join(', ')}, or use any command: --agent './fix.sh {task}'`,
      ),
    ];
  }
  const ready = found.filter(({ seen }) => seen !== null);
  const codex = found.flatMap(({ name }) =>
    name === 'codex' ? { name, argv: [name, 'exec'] } : [],
  );
  const blocked = await agentSandboxProblem(codex, (await detectSandbox()).mode);
  return found.map(({ name, seen, next, hidden }) => {
    if (name === 'codex' && blocked !== null) return warning(name, blocked.what, blocked.next);
    if (hidden !== null) {
      return passed(
        name,
        `on PATH, login: ${seen}; if its credentials are in ${hidden}, runs need --sandbox-read ${hidden}`,
      );
    }
    if (seen !== null) return passed(name, `on PATH, login: ${seen}`);
    // A missing login is not a warning on macOS, whose keychain cannot be inspected, or if another
    // agent is ready to use.
    const what = 'on PATH, but no login was found';
    return process.platform === 'darwin' || ready.length > 0
      ? passed(name, what)
      : warning(name, what, next);
  });
}

/**
 * Checks the open-file limit that child processes inherit, which Node has already raised for
 * itself.
 */
async function checkOpenFiles(): Promise<Finding> {
  const { stdout } = await direct(['sh', '-c', 'ulimit -n'], {
    cwd: '/',
    env: {},
    timeoutMs: 1000,
    keepBytes: 100,
    outputBytesMax: 100,
  });
  const text = stdout.toString().trim();
  if (Number(text) < OPEN_FILES_MIN) {
    return warning(
      'open files',
      `the limit is ${text} per process, but test runners need ${OPEN_FILES_MIN}`,
      `ulimit -n ${OPEN_FILES_MIN}`,
    );
  }
  return passed('open files', `${text} per process`);
}

function checkOptionalPackages(cwd: string): Finding {
  const isAvailable = (one: (typeof EXTRAS)[number]): boolean =>
    one.packages.every((name) => isInstalled(name, cwd));
  const installed = EXTRAS.filter(isAvailable);
  const absent = EXTRAS.filter((one) => !installed.includes(one));
  const command = ({ packages, env }: (typeof EXTRAS)[number]): string =>
    packages.includes('ai')
      ? modelInstallCommand(OPENAI_COMPATIBLE, cwd)
      : `${env ? `${env} ` : ''}npm install ${packages.join(' ')}`;
  const install = absent.map((extra) => `${extra.gives} (${command(extra)})`).join(', ');
  const untested = installed.flatMap(({ packages }) =>
    packages.flatMap((name) => untestedVersion(name, cwd) ?? []),
  );
  if (untested.length > 0) {
    return warning(
      'packages',
      `Skein is not tested with ${untested.map(({ name, found }) => `${name} ${found}`).join(', ')}`,
      `if you use what needs them: npm install ${untested.map(({ name, tested }) => `${name}@^${tested}`).join(' ')}`,
    );
  }
  return passed(
    'packages',
    absent.length === 0
      ? 'all optional packages are installed'
      : `optional packages are not installed for: ${install}`,
  );
}

/**
 * Turns a trial plan into findings: the checks that a run would execute, its concurrency and the
 * planner's notes. The plan was prepared without any tasks.
 */
export function examinePlan(prepared: Outcome<Prepared>): readonly Finding[] {
  if (!prepared.ok) return [missing('run', prepared.problem)];
  const { spec, unavailable, notes, refusal } = prepared.value;
  const { agentsMax, checksMax } = spec.limits;
  // These notes are reported as separate findings.
  const reportedSeparately = new Set([...unavailable.map(unavailableNote), NO_CHECKS]);
  return [
    ...(refusal === undefined ? [] : [missing('run', { ...refusal, details: [] })]),
    ...unavailable.map(({ check, cause, todo }) => warning(check, cause, todo)),
    ...(notes.includes(NO_CHECKS)
      ? [warning('checks', ...(NO_CHECKS.split('; ') as [string, string]))]
      : []),
    ...(spec.checks.length === 0
      ? []
      : [passed('checks', spec.checks.map(({ name }) => name).join(', '))]),
    passed('at once', `agents: ${agentsMax}, checks: ${checksMax}`),
    ...notes
      .filter((note) => !reportedSeparately.has(note) && !note.startsWith('sandbox: '))
      .map((note) => passed('note', note)),
  ];
}

/**
 * Checks the state directory: disk space, runs, stores, the clock and active halts. `runs` is
 * sorted newest first.
 */
export async function examineHome(
  repository: string,
  runs: readonly RunRow[],
  now: number,
  home: string = join(repository, '.skein'),
): Promise<{ readonly findings: readonly Finding[]; readonly halts: readonly HaltRow[] }> {
  const places = repositoryPlaces(repository, process.env, home);
  const [diskProblem, size] = await Promise.all([
    diskSpaceProblem(repository),
    directorySize(places.home),
  ]);
  const halts = new Halts(places).listReadOnly();
  const { stores, newest } = checkHostStores(places, runs);
  const newestRecordTime = Math.max(newest, ...runs.map(({ startedAt }) => startedAt));
  const findings = [
    ...(diskProblem === null ? [] : [missing('disk', diskProblem)]),
    ...(halts.ok ? [] : [missing('halts', halts.problem)]),
    ...limitFindings(runs.flatMap(runFinding), 'skein runs'),
    ...limitFindings(stores, 'skein verify --all'),
    ...(newestRecordTime > now + CLOCK_BEHIND_MS
      ? [
          warning(
            'clock',
            `the clock is ${Math.round((newestRecordTime - now) / 60_000)} min behind the newest record`,
            'if the clock is wrong, correct it or enable NTP; if it was ahead before, only the times in the history stay ahead',
          ),
        ]
      : []),
    passed(
      '.skein',
      `runs: ${runs.length}, ${size === null ? 'too many files to measure' : `${Math.ceil(size / 1e6)} MB`}`,
    ),
  ];
  return { findings, halts: halts.ok ? halts.value : [] };
}

function runFinding({ run, phase, reason, landed: readyCount, tasks }: RunRow): readonly Finding[] {
  if (phase === 'unreadable') return [warning(`run ${run}`, reason, `skein status ${run}`)];
  if (phase !== 'interrupted') return [];
  return [
    warning(
      `run ${run}`,
      `interrupted; ${readyCount} of ${tasks} tasks done`,
      `skein resume ${run}`,
    ),
  ];
}

/**
 * Checks the stores of all hosts except runs. Returns a finding for each missing or unreadable
 * store, and the time of the newest commit in any of them. A host that was killed is not reported,
 * because it recovers when it is opened.
 */
function checkHostStores(
  places: ReturnType<typeof repositoryPlaces>,
  runs: readonly RunRow[],
): { readonly stores: readonly Finding[]; readonly newest: number } {
  const found: Finding[] = [];
  let newest = 0;
  const tryCheck = (about: string, check: () => void): void => {
    try {
      check();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      found.push(warning(about, error.message, 'skein verify --all'));
    }
  };
  tryCheck('witness', () => {
    const { stores, gone } = findLedgerStores(
      places,
      runs.map(({ run }) => run),
    );
    for (const name of gone) {
      found.push(warning(name, `its ledger ${MISSING_LEDGER_TEXT}`, 'skein verify --all'));
    }
    for (const [name, path] of stores) {
      if (!name.startsWith('run/')) {
        tryCheck(name, () => (newest = Math.max(newest, readStoreStatus(path)?.asOf ?? 0)));
      }
    }
  });
  return { stores: found, newest };
}

/**
 * Keeps the first `SHOWN_MAX` findings, and replaces the rest by a count and the command that lists
 * them all.
 */
function limitFindings(findings: readonly Finding[], listCommand: string): readonly Finding[] {
  const more = findings.length - SHOWN_MAX;
  return more <= 0
    ? findings
    : [
        ...findings.slice(0, SHOWN_MAX),
        warning('more', `${more} more of the same kind`, listCommand),
      ];
}

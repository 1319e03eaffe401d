/**
 * Checks, before any money is spent, whether an agent's own sandbox can start. When Skein's full
 * sandbox is not in use, the Codex agent runs every command in its own sandbox, bubblewrap, which
 * needs Linux user namespaces. Where those are forbidden, each command fails but Codex still
 * reports success, having changed nothing.
 */
import { basename } from 'node:path';
import type { work } from '../contracts/index.ts';
import type { Problem } from '../../../platform/types.ts';
import { userPath } from './io/environment/env.ts';
import { direct } from '../../../runtime/embedded/exec.ts';
import { namespaceRemedy, readRestrictions } from '../../../runtime/embedded/supervisor/remedy.ts';
import { detectSandbox } from '../../../runtime/embedded/supervisor/sandbox.ts';

/** Matches the arguments that disable the sandbox of Codex. */
const UNCONFINED =
  /^(?:-s|-c|--sandbox=|--config=)?(?:sandbox_mode=)?["']?danger-full-access["']?$|^--yolo$|^--dangerously-bypass-/;
const PROBE_MS_MAX = 30_000;
/**
 * Programs whose sandbox is known to start. Failures are not cached, because the user may fix the
 * machine.
 */
const verifiedPrograms = new Set<string>();

/**
 * Returns the problem of the first agent that could not run commands under this mode of Skein's
 * sandbox, or null if all can.
 */
export async function agentSandboxProblem(
  agents: readonly Pick<work.AgentSpec, 'name' | 'argv'>[],
  mode: work.RunSpec['sandbox'],
): Promise<Problem | null> {
  if (mode === 'full' || process.platform !== 'linux') return null;
  const agent = agents.find(({ argv }) => needsNamespaces(argv));
  if (agent === undefined || verifiedPrograms.has(agent.argv[0]!)) return null;
  const program = agent.argv[0]!;
  const restrictions = readRestrictions();
  // Skip the trial if namespaces are known to be allowed. It is not enough that Skein's sandbox
  // works: as root it needs no user namespace, but bubblewrap still does. So no sysctl may restrict
  // them either.
  const isAllowed = (await detectSandbox()).mode === 'full' && restrictions.sysctl === null;
  const failure = isAllowed ? undefined : await trySandbox(program);
  if (failure === undefined) {
    verifiedPrograms.add(program);
    return null;
  }
  return {
    kind: 'missing',
    what: `agent ${agent.name} could run no command here, because the sandbox of Codex does not start: ${failure}`,
    details: [`to get a sandbox, ${namespaceRemedy(restrictions)}`],
    next: "allow namespaces, or let Codex run commands with all your permissions: --agent 'codex --sandbox danger-full-access'",
  };
}

function needsNamespaces(argv: readonly string[]): boolean {
  if (basename(argv[0] ?? '') !== 'codex' || argv[1] !== 'exec') return false;
  const flags = argv.includes('--') ? argv.slice(0, argv.indexOf('--')) : argv;
  return !flags.some((flag) => UNCONFINED.test(flag));
}

/**
 * Runs `true` in the sandbox of Codex, which needs no login or model. Returns the error if it
 * concerns namespaces, and leaves any other failure to the run.
 */
async function trySandbox(program: string): Promise<string | undefined> {
  const home = ['HOME', 'CODEX_HOME'].flatMap((name) =>
    process.env[name] === undefined ? [] : [[name, process.env[name]]],
  );
  const { exitCode, stderr } = await direct(
    [program, 'sandbox', '-c', 'sandbox_mode=read-only', '--', 'true'],
    {
      cwd: '/',
      env: { ...(Object.fromEntries(home) as Record<string, string>), PATH: userPath(process.env) },
      timeoutMs: PROBE_MS_MAX,
      keepBytes: 4096,
      outputBytesMax: 1024 * 1024,
    },
  );
  const lines = exitCode === 0 ? [] : stderr.toString('utf8').split('\n');
  return lines.findLast((line) => /bwrap|bubblewrap|namespace/i.test(line))?.trim();
}

/**
 * The entry point of `joinMesh`. It validates the options and finds the fleet; `joined-process.ts`
 * runs the members.
 */
import { resolve } from 'node:path';
import { checkOptions, is, type OptionRules } from '../../../../core/kernel/index.ts';
import { aContract, type Contract } from '../../../../core/protocol/index.ts';
import { anAction } from '../../engine/definition/member-rules.ts';
import { findFleet } from '../../client/connection.ts';
import { aFleetName, stateDirectory } from '../../names.ts';
import { checkDeclaration, JOIN_RULES, JOIN_TIMEOUT_MS } from './join-options.ts';
import type { JoinedMesh, JoinMeshOptions } from './join-types.ts';
import { anyLabels, someMemberNames } from './member-lines.ts';
import { findMemberSocket } from './socket.ts';

const RULES: OptionRules<JoinMeshOptions> = {
  fleet: aFleetName,
  home: is.path,
  members: is.required(someMemberNames),
  labels: anyLabels,
  actions: is.listOf(anAction),
  commitLog: is.rule(
    'the path of a directory, or false',
    (value) => value === false || is.path(value, 'commitLog') === null,
  ),
  offers: is.listOf(aContract),
  ...JOIN_RULES,
  clock: is.function,
  socket: is.rule(
    'a path or a port',
    (value) => typeof value === 'string' || typeof value === 'number',
  ),
};

/**
 * Makes this process one or many members of the mesh of a fleet that runs on this machine, or has a
 * node here. Resolves once they have joined. They join again by themselves after the fleet has
 * restarted.
 *
 * @throws SkeinError with the code `not-running` if the fleet does not answer within `timeoutMs`,
 *   or `name-taken`.
 * @example
 * const joined = await joinMesh({ members: ['cache'], actions: [Switch], commit: ({ version }) => use(version) });
 */
export async function joinMesh<
  const A extends readonly Contract[] = readonly [],
  const F extends readonly Contract[] = readonly [],
  P = undefined,
>(given: JoinMeshOptions<A, F, P>): Promise<JoinedMesh> {
  checkOptions<JoinMeshOptions>('joinMesh', given, RULES);
  const options = { ...given, members: [...given.members] } as unknown as JoinMeshOptions;
  const { commitLog, socket, timeoutMs = JOIN_TIMEOUT_MS } = options;
  checkDeclaration('joinMesh', options);
  const { JoinedProcess } = await import('./joined-process.ts');
  if (socket !== undefined) return new JoinedProcess(options, () => socket).start(timeoutMs);
  const home = stateDirectory('joinMesh', options.home);
  const fleet = options.fleet ?? (await findFleet(home, undefined, timeoutMs)).name;
  const place =
    commitLog === false
      ? undefined
      : { fleet, directory: resolve(commitLog ?? home), isChosen: commitLog !== undefined };
  return new JoinedProcess(options, () => findMemberSocket(home, fleet), place).start(timeoutMs);
}

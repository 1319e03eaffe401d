/** The entry point of `joinMesh`. It validates the options and finds the fleet; `joined-process.ts` runs the members. */
import { checkOptions, InvalidOptionError, is, type OptionRules } from '../../../core/kernel/index.ts';
import { aContract, type Contract } from '../../../core/protocol/index.ts';
import { anAction } from '../../flow/member-rules.ts';
import { findFleet } from '../client/connection.ts';
import { aFleetName, stateDirectory } from '../names.ts';
import type { JoinedMesh, JoinMeshOptions } from './join-types.ts';
import { anyLabels, someMemberNames } from './member-lines.ts';
import { findMemberSocket } from './socket.ts';

const TIMEOUT_MS = 30_000;

const RULES: OptionRules<JoinMeshOptions> = {
  fleet: aFleetName,
  home: is.path,
  members: is.required(someMemberNames),
  labels: anyLabels,
  actions: is.listOf(anAction),
  prepare: is.function,
  commit: is.function,
  abort: is.function,
  offers: is.listOf(aContract),
  answer: is.function,
  idempotent: is.boolean,
  timeoutMs: is.number(0),
  onError: is.function,
  clock: is.function,
  socket: is.rule('a path or a port', (value) => typeof value === 'string' || typeof value === 'number'),
};

/**
 * Makes this process one or many members of the mesh of a fleet that runs on this machine, or has a node here. Resolves once they
 * have joined. They join again by themselves after the fleet has restarted.
 *
 * @throws SkeinError with the code `not-running` if the fleet does not answer within `timeoutMs`, or `name-taken`.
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
  const { members, actions = [], offers = [], socket, timeoutMs = TIMEOUT_MS } = options;
  if ((actions.length === 0) !== (options.commit === undefined))
    throw new InvalidOptionError('joinMesh: actions and commit require each other');
  if ((offers.length === 0) !== (options.answer === undefined))
    throw new InvalidOptionError('joinMesh: offers and answer require each other');
  const seen = new Set<string>();
  const twice = members.find((name) => seen.size === seen.add(name).size);
  if (twice !== undefined) throw new InvalidOptionError(`joinMesh: members has the name ${twice} twice`);
  let locate = (): string | number => socket!;
  if (socket === undefined) {
    const home = stateDirectory('joinMesh', options.home);
    const fleet = options.fleet ?? (await findFleet(home, undefined, timeoutMs)).name;
    locate = () => findMemberSocket(home, fleet);
  }
  const { JoinedProcess } = await import('./joined-process.ts');
  return new JoinedProcess(options, locate).start(timeoutMs);
}

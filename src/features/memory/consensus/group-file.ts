/**
 * Validates the definition of a memory's consensus group: the replicas that must agree before a
 * `universal` memory is accepted. The definition is stored in `memory/<name>.group`, so that every
 * process that opens the memory applies it. Each member is listed by its *card*, which holds its
 * host address and public key.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { memoryConsensus } from '../../../core/contracts/index.ts';
import { InvalidOptionError, errorMessage, StorageError } from '../../../core/kernel/index.ts';
import { readCard } from '../sync/card.ts';
import { aGroup, type ConsensusGroup } from './consensus-options.ts';
import { byzantineQuorum } from '../core/consensus/pbft.ts';
import { makeGroup, memberIndex, type Group } from '../core/consensus/group.ts';
import { MemoryRefused } from '../errors.ts';
import type { MemoryIdentity } from '../keys.ts';
import { hasMemory } from '../location.ts';
import { memoryHostName, readOrCreate } from '../names.ts';
import type { MemoryOptions } from '../options.ts';

const VERSION = 1;
const PBFT_MEMBERS_MIN = 4;

/** Returns why a group of this size and quorum is invalid, or null if it is valid. */
export function groupProblem(
  protocol: ConsensusGroup['protocol'],
  size: number,
  quorum?: number,
): string | null {
  if (size > memoryConsensus.MEMBERS_MAX) {
    return `a consensus group has at most ${memoryConsensus.MEMBERS_MAX} members, got ${size}`;
  }
  if (protocol === 'pbft' && size < PBFT_MEMBERS_MIN) {
    return `pbft needs at least ${PBFT_MEMBERS_MIN} members to tolerate a faulty one, got ${size}`;
  }
  const least = smallestQuorum(protocol, size);
  if (quorum === undefined || (quorum >= least && quorum <= size)) return null;
  return `the quorum of ${protocol} with ${size} members must be from ${least} to ${size}, got ${quorum}`;
}

/** The stored group, or null if the memory has none. */
export function readGroup(home: string, name: string): Group | null {
  const path = groupPath(home, name);
  try {
    const { version, ...stored } = JSON.parse(readFileSync(path, 'utf8')) as ConsensusGroup & {
      readonly version: unknown;
    };
    const problem =
      version === VERSION
        ? aGroup(stored, 'group')
        : `it has version ${String(version)}, not ${VERSION}`;
    if (problem !== null) throw new Error(problem);
    return buildGroup(stored);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw new StorageError(
      `cannot read the consensus group in ${path} (${errorMessage(cause)}): copy the file from another member`,
      {
        cause,
      },
    );
  }
}

/**
 * Stores the `given` group on first use, and returns it. A later call with a different group is
 * rejected, because the new members would not know the decisions of the stored group.
 */
export function joinGroup(
  home: string,
  { name, address, keys }: MemoryIdentity,
  given: ConsensusGroup,
): Group {
  const group = buildGroup(given);
  if (memberIndex(group, address, keys.publicKey) === -1) {
    throw new InvalidOptionError(
      `the members of the consensus group do not include this memory (${address}): add its own card`,
    );
  }
  const stored = {
    version: VERSION,
    protocol: given.protocol,
    members: given.members,
    quorum: group.quorum,
  };
  readOrCreate(groupPath(home, name), () => `${JSON.stringify(stored, null, 2)}\n`);
  const { id, protocol, members, quorum } = readGroup(home, name)!;
  if (id === group.id) return group;
  throw new MemoryRefused(
    'invalid',
    `the memory in ${home} already belongs to another consensus group (${protocol}, ${members.length} members, quorum ${quorum}), which cannot be changed: export its memories, and import them into a new group`,
  );
}

/** The protocol and quorum of a memory's group, or null if it has none. Creates nothing. */
export function storedGroup(
  options: MemoryOptions,
): (Pick<ConsensusGroup, 'protocol'> & { readonly quorum: number }) | null {
  return options.host === undefined && !hasMemory(options.home)
    ? null
    : readGroup(options.home, options.host ?? memoryHostName(options));
}

export function groupPath(home: string, name: string): string {
  return join(home, 'memory', `${name}.group`);
}

function buildGroup({ protocol, members, quorum }: ConsensusGroup): Group {
  const cards = members.map((each) => readCard(each)!);
  const repeated = cards.find(
    (card, i) => cards.findIndex(({ host, key }) => host === card.host || key === card.key) !== i,
  );
  const problem =
    repeated === undefined
      ? groupProblem(protocol, cards.length, quorum)
      : `two members of the consensus group have the address or key of ${repeated.host}: list each memory once, and give each its own host name`;
  if (problem !== null) throw new InvalidOptionError(problem);
  return makeGroup(protocol, cards, quorum ?? smallestQuorum(protocol, cards.length));
}

function smallestQuorum(protocol: ConsensusGroup['protocol'], size: number): number {
  return protocol === 'pbft' ? byzantineQuorum(size) : Math.floor(size / 2) + 1;
}

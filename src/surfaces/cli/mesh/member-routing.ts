/**
 * `skein mesh exclude`, `include`, `calibrate` and `on-call`, which change how a running fleet's
 * mesh chooses its members.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { createMeshClient } from '../../../features/fleet/client/connect.ts';
import type { FleetMesh } from '../../../features/fleet/index.ts';
import { parseExclusion } from '../../../features/fleet/mesh/routing/routing-methods.ts';
import {
  describeExclusion,
  describeHours,
} from '../../../features/fleet/mesh/routing/routing-sentences.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { withFleet } from '../fleet/running-fleet.ts';
import { parseTarget } from './member-flags.ts';

export function changeExclusion(
  change: 'exclude' | 'include',
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const [, memberClass, capability, extra] = flags.words;
  const isListing = change === 'exclude' && memberClass === undefined;
  if (!isListing && (capability === undefined || extra !== undefined)) {
    const what = `${change} needs a class and a capability`;
    throw new ProblemError({ kind: 'usage', what, next: `skein mesh ${change} gpu inference` });
  }

  return withFleet('mesh', flags, surface, async (connection, json) => {
    const mesh = createMeshClient(connection);
    const dryRun = flags.on('dry-run');
    const exclusion = isListing ? null : parseExclusion(change, memberClass!, capability!);
    const exclusions = await (exclusion === null || dryRun
      ? mesh.exclusions()
      : mesh[change](exclusion.class, capability!));
    const plan = exclusion && describeExclusion(change, exclusion, await mesh.members());
    emit(
      surface,
      json,
      {
        schema: 'skein.mesh-exclusions.v1',
        fleet: connection.fleet.name,
        dryRun,
        plan,
        exclusions,
      },
      () => [
        ...(plan === null ? [] : [dryRun ? `would ${plan}` : `done: ${plan}`]),
        ...exclusions.map(
          (stored) => `class ${stored.class} is excluded from ${stored.capability}`,
        ),
        ...(exclusions.length === 0 ? ['no class is excluded'] : []),
      ],
    );
    return 0;
  });
}

export function calibrate(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const [, target = 'mesh', extra] = flags.words;
  if (extra !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `unexpected argument "${extra}"`,
      next: 'skein help mesh',
    });
  }

  return withFleet('mesh', flags, surface, async (connection, json) => {
    const calibrated = await createMeshClient(connection).calibrate(parseTarget(target));
    emit(
      surface,
      json,
      { schema: 'skein.mesh-calibrated.v1', fleet: connection.fleet.name, calibrated },
      () => [
        `discarded the measured times of ${plural(calibrated.length, 'member')}; the next action or task measures them again`,
      ],
    );
    return 0;
  });
}

export function onCall(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const [, name, ...words] = flags.words;
  if (name === undefined && flags.text('time-zone') !== null) {
    const next = "skein mesh on-call NAME 'mon-fri 9:00-17:00' --time-zone Europe/Berlin";
    throw new ProblemError({
      kind: 'usage',
      what: '--time-zone needs a person and their hours',
      next,
    });
  }

  return withFleet('mesh', flags, surface, async (connection, json) => {
    const mesh = createMeshClient(connection);
    if (name !== undefined) {
      await setHours(mesh, name, words.join(' ') || 'always', flags.text('time-zone'));
    }
    const members = (await mesh.members()).filter(
      (member) => member.kind === 'person' && member.name === (name ?? member.name),
    );
    const people = members.map((member) => ({ name: member.name, onCall: member.onCall ?? null }));
    emit(
      surface,
      json,
      { schema: 'skein.mesh-on-call.v1', fleet: connection.fleet.name, people },
      () => describeHours(members).map((line) => clean(line)),
    );
    return 0;
  });
}

async function setHours(
  mesh: FleetMesh,
  name: string,
  hours: string,
  givenZone: string | null,
): Promise<void> {
  if (hours === 'declared') return mesh.setOnCall(name, null);
  const current = (await mesh.members()).find((member) => member.name === name)?.onCall;
  const timeZone =
    givenZone ?? current?.timeZone ?? new Intl.DateTimeFormat().resolvedOptions().timeZone;
  return mesh.setOnCall(name, { hours, timeZone });
}

/** `skein thaw`: ends the freezes of a run or of this repository. Halts stay. */
import type { Parsed } from '../../../shared/flags.ts';
import { endText, keyOf, runGoesOn, scopeOf, waitsFor } from '../halting.ts';
import { refusalToLoosen } from '../../confirmation.ts';
import { freezeMesh } from '../../mesh/client.ts';
import { openState } from '../../../shared/home.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const ofMesh = await freezeMesh('thaw', flags, surface);
  if (ofMesh !== null) return ofMesh;
  const json = wantsJson(surface, flags.on('json'));
  const scope = scopeOf(flags.words[0]);
  if (!scope.ok) return fail(surface, json, scope.problem);
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  const rows = await here.value.halts();
  const frozen = rows.ok ? rows.value.filter((row) => row.level === 'FROZEN' && row.scope === scope.value) : [];
  const refused = frozen.length === 0 ? null : await refusalToLoosen(flags, surface, await endText(here.value, frozen));
  if (refused !== null) return fail(surface, json, refused);
  const thawed = await here.value.thaw(scope.value, keyOf(flags, surface));
  if (!thawed.ok) return fail(surface, json, thawed.problem);
  emit(surface, json, { schema: 'skein.thaw.v1', thawed: thawed.value }, (style) => [
    ...thawed.value.map((one) =>
      one.over ? `${one.id} is lifted: ${one.scope === 'global' ? 'runs' : one.scope} can resume` : waitsFor(one),
    ),
    ...(thawed.value.some(({ over }) => over) ? [`${style.paint('dim', 'next:')}  ${runGoesOn(scope.value)}`] : []),
  ]);
  return 0;
}

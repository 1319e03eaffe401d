/**
 * `skein mesh`: administers the members of a running fleet. Arguments that are not a subcommand are
 * a natural-language sentence.
 */
import { resolve as path } from 'node:path';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import { checkSubcommandFlags, type Parsed } from '../../../shared/flags.ts';
import { hint } from '../../../shared/nearest.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';
import type { Commands } from '../../help/command.ts';
import { MESH_FLAGS } from '../../help/mesh-flags.ts';

export async function meshCommand(
  flags: Parsed,
  surface: Surface,
  commands: Commands,
): Promise<ExitCode> {
  const [action = 'status', ...words] = flags.words;
  const [first] = words;
  switch (action) {
    case 'members':
      if (first !== undefined) {
        throw new ProblemError({
          kind: 'usage',
          what: `unexpected argument "${first}"`,
          next: 'skein mesh members',
        });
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
        throw new ProblemError({
          kind: 'usage',
          what: 'clear needs one contract',
          next: 'skein mesh members',
        });
      }
      return (await import('../members.ts')).clearValues(first!, flags, surface);
    case 'register':
      if (words.length !== 2) {
        throw new ProblemError({
          kind: 'usage',
          what: 'register needs a name and a URL',
          next: 'skein mesh --help',
        });
      }
      return (await import('../function-members.ts')).registerFunction(
        first!,
        words[1]!,
        flags,
        surface,
      );
    case 'public-key':
      if (first !== undefined) {
        throw new ProblemError({
          kind: 'usage',
          what: `unexpected argument "${first}"`,
          next: 'skein mesh public-key',
        });
      }
      return (await import('../function-members.ts')).printPublicKey(flags, surface);
    case 'exclude':
    case 'include':
      return (await import('../member-routing.ts')).changeExclusion(action, flags, surface);
    case 'calibrate':
      return (await import('../member-routing.ts')).calibrate(flags, surface);
    case 'on-call':
      return (await import('../member-routing.ts')).onCall(flags, surface);
    case 'token':
      return (await import('../member-token.ts')).createMemberToken(flags, surface);
    case 'act':
    case 'gather':
      return (await import('../member-calls.ts'))[action](flags, surface);
    case 'status':
      return (await import('../members.ts')).listMembers(flags, surface, first);
    case 'daily':
    case 'kpis':
      if (first !== undefined) {
        throw new ProblemError({
          kind: 'usage',
          what: `unexpected argument "${first}"`,
          next: `skein mesh ${action}`,
        });
      }
      return (await import('../member-reports.ts')).printReport(action, flags, surface);
    case 'incidents':
    case 'conflicts': {
      const { printStandaloneMesh } =
        await import('../../../../migrations/surfaces/cli/standalone-mesh.ts');
      if (await printStandaloneMesh(action, first, flags, surface)) return 0;
      if (action === 'conflicts') {
        return (await import('../member-incidents.ts')).printConflicts(first, flags, surface);
      }
      if (first !== undefined) {
        throw new ProblemError({
          kind: 'usage',
          what: `unexpected argument "${first}"`,
          next: 'skein mesh incidents',
        });
      }
      return (await import('../member-incidents.ts')).printIncidents(flags, surface);
    }
    case 'resolve':
      if (words.length < 2) {
        const what = 'resolve needs a member and a note on how its conflict was resolved';
        throw new ProblemError({ kind: 'usage', what, next: 'skein mesh conflicts --open' });
      }
      return (await import('../member-incidents.ts')).resolveConflict(
        first!,
        words.slice(1).join(' '),
        flags,
        surface,
      );
    case 'freeze':
    case 'thaw':
      if (words.length > 1) {
        throw new ProblemError({
          kind: 'usage',
          what: `unexpected argument "${words[1]}"`,
          next: 'skein help mesh',
        });
      }
      return (await import('../members.ts')).changeMembers(
        action === 'thaw' ? 'heal' : 'quarantine',
        first,
        flags,
        surface,
      );
    case 'report':
      return (await import('../member-incidents.ts')).writeReport(
        path(surface.cwd, first ?? 'mesh-report.html'),
        flags,
        surface,
      );
    default: {
      // A single word is probably a mistyped subcommand, unless it answers the mesh's request for
      // confirmation.
      if (
        flags.words.length === 1 &&
        !action.includes(' ') &&
        !/^(yes|yeah|no|nope|ok|okay|sure)\W*$/i.test(action)
      ) {
        const known = (commands['mesh']?.subcommands ?? []).map(([form]) => form.split(' ')[0]!);
        throw new ProblemError({
          kind: 'usage',
          what: `unknown mesh command "${action}"${hint(action, known)}`,
          next: `skein mesh [${known.join('|')}], or a sentence`,
        });
      }
      unwrap(checkSubcommandFlags('mesh', 'sentence', MESH_FLAGS, flags));
      return (await import('../member-sentence.ts')).sendSentence(
        flags.words.join(' '),
        flags,
        surface,
      );
    }
  }
}

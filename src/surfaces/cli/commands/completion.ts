/** `skein completion`: prints a completion script. The output is the script even when piped. */
import { type Parsed, usage } from '../../shared/flags.ts';
import { type ExitCode, fail, type Surface } from '../../shared/surface.ts';
import type { Commands } from '../help/command.ts';
import { SHELLS } from '../help/completion.ts';

export async function completionCommand(
  flags: Parsed,
  surface: Surface,
  commands: Commands,
): Promise<ExitCode> {
  const json = flags.on('json'); // a shell would execute an error document on stdout
  const [shell = ''] = flags.words;
  if (!Object.hasOwn(SHELLS, shell)) {
    const what =
      shell === '' ? 'skein completion needs a shell' : `no completion for the shell "${shell}"`;
    return fail(
      surface,
      json,
      usage(`${what}: choose bash, zsh or fish`, 'skein help completion').problem,
    );
  }
  const script = SHELLS[shell]!(commands);
  surface.stdout.write(
    json ? `${JSON.stringify({ schema: 'skein.completion.v1', shell, script })}\n` : script,
  );
  return 0;
}

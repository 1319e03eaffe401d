/** Intercepts programs on PATH, which also reaches those that a check starts through `make` or a script. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';

/**
 * Returns shell commands after which each of the installed programs `names` first runs `script`, which may change the arguments
 * and the environment.
 */
export async function shimPrograms(directory: string, names: readonly string[], script: string): Promise<string> {
  const bin = join(directory, 'bin');
  const shim = join(directory, 'shim');
  await mkdir(bin);
  const text = `#!/bin/sh
bin=${singleQuoted(bin)}
rest=":$PATH:"
while :; do
  case $rest in *":$bin:"*) rest="\${rest%%":$bin:"*}:\${rest#*":$bin:"}" ;; *) break ;; esac
done
rest=\${rest#:}
PATH=\${rest%:}
${script}
exec "\${0##*/}" "$@"
`;
  await writeFile(shim, text, { mode: 0o755 });
  const link = `command -v "$skein_name" >/dev/null && command -p ln -sf ${singleQuoted(shim)} ${singleQuoted(bin)}/"$skein_name"`;
  return `for skein_name in ${names.join(' ')}; do ${link}; done; export PATH=${singleQuoted(bin)}:"$PATH"; `;
}

/** Intercepts programs on PATH, which also reaches those that a check starts through `make` or a script. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';

/**
 * Returns shell commands after which each of the installed programs `names` first runs `script`, which may change the arguments
 * and the environment. The directory of the shims, `$skein_bin`, is then no longer on PATH.
 */
export async function shimPrograms(directory: string, names: readonly string[], script: string): Promise<string> {
  const bin = join(directory, 'bin');
  const shim = join(directory, 'shim');
  await mkdir(bin);
  const text = `#!/bin/sh
skein_bin=${singleQuoted(bin)}
skein_rest=":$PATH:"
while :; do
  case $skein_rest in *":$skein_bin:"*) skein_rest="\${skein_rest%%":$skein_bin:"*}:\${skein_rest#*":$skein_bin:"}" ;; *) break ;; esac
done
skein_rest=\${skein_rest#:}
PATH=\${skein_rest%:}
${script}
exec "\${0##*/}" "$@"
`;
  await writeFile(shim, text, { mode: 0o755 });
  const link = `command -v "$skein_name" >/dev/null && command -p ln -sf ${singleQuoted(shim)} ${singleQuoted(bin)}/"$skein_name"`;
  return `for skein_name in ${names.join(' ')}; do ${link}; done; export PATH=${singleQuoted(bin)}:"$PATH"; `;
}

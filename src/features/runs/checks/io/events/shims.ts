/**
 * Intercepts programs on PATH, which also reaches those that a check starts through `make` or a
 * script.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';

/** A shim is also valid Python, for commands such as `coverage run $(command -v pytest)`. */
const AS_PYTHON = `import pathlib, runpy
runpy.run_path(pathlib.Path(__file__ + ".path").read_text().strip(), run_name="__main__")
`;

/**
 * Returns shell commands after which each of the installed programs `names` first runs `script`,
 * which may change the arguments and the environment. The directory of the shims, `$skein_bin`, is
 * then no longer on PATH, so a shim of `which` finds the real programs.
 */
export async function shimPrograms(
  directory: string,
  names: readonly string[],
  script: string,
): Promise<string> {
  const bin = join(directory, 'bin');
  const shim = join(directory, 'shim');
  await mkdir(bin);
  const text = `
skein_bin=${singleQuoted(bin)}
skein_rest=":$PATH:"
skein_program=\${0##*/}
# A caller that looked the program up may have changed PATH since.
case $skein_rest in *":$skein_bin:"*) ;; *) read -r skein_program <"$skein_bin/$skein_program.path" ;; esac
while :; do
  case $skein_rest in *":$skein_bin:"*) skein_rest="\${skein_rest%%":$skein_bin:"*}:\${skein_rest#*":$skein_bin:"}" ;; *) break ;; esac
done
skein_rest=\${skein_rest#:}
PATH=\${skein_rest%:}
${script}
exec "$skein_program" "$@"
`;
  await writeFile(`${shim}.sh`, text);
  await writeFile(shim, `#!/bin/sh\n""":"\n. ${singleQuoted(`${shim}.sh`)}\n"""\n${AS_PYTHON}`, {
    mode: 0o755,
  });
  const link = `command -v "$skein_name" >${singleQuoted(bin)}/"$skein_name.path" && command -p ln -sf ${singleQuoted(shim)} ${singleQuoted(bin)}/"$skein_name"`;
  return `for skein_name in ${names.join(' ')}; do ${link}; done; export PATH=${singleQuoted(bin)}:"$PATH"; `;
}

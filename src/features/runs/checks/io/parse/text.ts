/**
 * Normalises check output so that runs can be compared: removes colours and temporary directory
 * paths, and limits the line length.
 */

/**
 * A longer line is probably data. Every pattern works on one line, so this also bounds matching
 * time.
 */
const LINE_MAX = 4096;

// oxlint-disable-next-line no-control-regex -- escape sequences are what this removes
const ESCAPES = /\u001B(?:\[[0-9;?]*[ -/]*[@-~]|\][^\u0007\u001B]*(?:\u0007|\u001B\\)?|[@-Z\\-_])/g;

export function plain(text: string): string {
  return text.replaceAll(ESCAPES, '').replaceAll('\r\n', '\n');
}

/**
 * Strips the given directories from paths, so that two clones of the same tree give identical text.
 */
export function relative(text: string, directories: readonly string[]): string {
  let next = text;
  for (const directory of directories) {
    if (directory.length < 2) continue;
    next = next
      .replaceAll(`file://${directory}/`, '')
      .replaceAll(`${directory}/`, '')
      .replaceAll(directory, '.');
  }
  return next;
}

export function lines(text: string): string[] {
  return text.split('\n').map((line) => {
    // Keep only the final text of a progress line that overwrites itself.
    const end = line.lastIndexOf('\r');
    const shown =
      end < 0 ? line : end === line.length - 1 ? line.slice(0, end) : line.slice(end + 1);
    return shown.length > LINE_MAX ? shown.slice(0, LINE_MAX) : shown;
  });
}

export function indentation(line: string): number {
  let at = 0;
  while (line[at] === ' ') at += 1;
  return at;
}

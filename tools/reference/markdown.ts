/** Markdown building blocks for the generated pages. */

export function page(title: string, source: string, blocks: readonly string[]): string {
  const notice = `<!-- Generated from ${source} by npm run generate. -->`;
  return `${[`# ${title}`, notice, ...blocks].join('\n\n')}\n`;
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n');
}

export function code(text: string): string {
  return `\`${text}\``;
}

export function fenced(language: string, text: string): string {
  return `\`\`\`${language}\n${text.trimEnd()}\n\`\`\``;
}

export function list(items: readonly string[]): string {
  return items.map((item) => `- ${item}`).join('\n');
}

/** One item of a list of definitions, such as "`--limit N`: Size of a page. Default: 50." */
export function definition(term: string, text: string, byDefault?: string): string {
  const parts = byDefault === undefined ? [text] : [text, `Default: ${byDefault}`];
  const description = parts
    .filter((part) => part !== '')
    .map((part) => (part.endsWith('.') ? part : `${part}.`))
    .join(' ');
  return description === '' ? term : `${term}: ${description}`;
}

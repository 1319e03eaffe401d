/**
 * Renders an agent's untrusted Markdown safely. HTML stays text, an image becomes a link, and only
 * web and mail addresses are linked.
 */
import { type Node, Parser } from 'commonmark';
import { useMemo } from 'preact/hooks';
import { type Content, type View, escapeInvisible } from '../format.ts';
import { Ansi } from './ansi.tsx';
import { useHighlighter } from './highlight.ts';
import './markdown.css';

/** Text that is longer or nests deeper is shown as it was written. */
const CHARS_MAX = 200_000;
const DEPTH_MAX = 40;
const TAGS = {
  paragraph: 'p',
  emph: 'em',
  strong: 'strong',
  item: 'li',
  block_quote: 'blockquote',
} as const;
const TABLE_RULE = /^\|?(?: *:?-+:? *\|)+(?: *:?-+:?)?$/;

export function Markdown({ text }: { readonly text: string }): View {
  const content = useMemo(() => {
    const root = text.length > CHARS_MAX || text.includes('\u001b[') ? null : parse(text);
    return root === null ? (
      <p class="markdown-plain">
        <Ansi text={text} />
      </p>
    ) : (
      drawChildren(root, text.split(/\r\n?|\n/))
    );
  }, [text]);
  return <div class="markdown">{content}</div>;
}

/**
 * A link that leaves the console, or its text alone if the address is not for the web or for mail.
 */
export function ExternalLink({
  href,
  children,
}: {
  readonly href: string;
  readonly children: Content;
}): View {
  if (!/^(?:https?:\/\/|mailto:)/i.test(href)) return <span title={href}>{children}</span>;
  return (
    <a href={href} title={href} target="_blank" rel="noopener noreferrer">
      {children}
    </a>
  );
}

function parse(text: string): Node | null {
  const root = new Parser().parse(text);
  const walker = root.walker();
  for (let depth = 0, step = walker.next(); step !== null; step = walker.next()) {
    if (step.node.isContainer) depth += step.entering ? 1 : -1;
    if (depth > DEPTH_MAX) return null;
  }
  return root;
}

function drawChildren(parent: Node, source: readonly string[]): Content[] {
  const children: Content[] = [];
  for (let node = parent.firstChild; node !== null; node = node.next) {
    children.push(draw(node, source));
  }
  return children;
}

function draw(node: Node, source: readonly string[]): Content {
  const { type } = node;
  if (type === 'paragraph' && node.parent!.type === 'document') {
    const lines = source.slice(node.sourcepos[0][0] - 1, node.sourcepos[1][0]);
    if (TABLE_RULE.test(lines[1]?.trim() ?? '')) return drawTable(lines);
  }
  const children = drawChildren(node, source);
  const text = escapeInvisible(node.literal ?? '');
  if (type === 'softbreak' || type === 'linebreak') return <br />;
  if (type === 'thematic_break') return <hr />;
  if (type === 'code') return <code>{text}</code>;
  if (type === 'code_block') {
    return (
      <CodeBlock text={text.replace(/\n$/, '')} language={node.info?.split(' ', 1)[0] ?? ''} />
    );
  }
  if (type === 'html_block') return <p class="markdown-plain">{text}</p>;
  // Not a heading element, which would become part of the page's own outline.
  if (type === 'heading') {
    return (
      <p class="markdown-heading" data-level={node.level}>
        {children}
      </p>
    );
  }
  if (type === 'list') {
    return node.listType === 'ordered' ? (
      <ol start={node.listStart}>{children}</ol>
    ) : (
      <ul>{children}</ul>
    );
  }
  if (type === 'link' || type === 'image') {
    return (
      <ExternalLink href={node.destination!}>
        {type === 'image' && 'Image: '}
        {children.length === 0 ? node.destination : children}
      </ExternalLink>
    );
  }
  if (!(type in TAGS)) return text;
  const Tag = TAGS[type as keyof typeof TAGS];
  return <Tag>{children}</Tag>;
}

/** CommonMark has no tables, but agents write GitHub's. */
function drawTable([head, , ...rows]: readonly string[]): View {
  const cells = (line: string): Content[] =>
    line
      .trim()
      .replaceAll(/^\||\|$/g, '')
      .split(/(?<!\\)\|/)
      .map((cell) => {
        const block = parse(cell.trim().replaceAll('\\|', '|'))?.firstChild;
        return block?.type === 'paragraph' ? drawChildren(block, []) : escapeInvisible(cell);
      });
  return (
    <table>
      <thead>
        <tr>
          {cells(head!).map((cell) => (
            <th>{cell}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr>
            {cells(row).map((cell) => (
              <td>{cell}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function CodeBlock({ text, language }: { readonly text: string; readonly language: string }): View {
  const highlight = useHighlighter(language);
  const lines = useMemo(() => highlight(text.split('\n')), [highlight, text]);
  return (
    <pre>
      {lines.map((tokens) => [
        tokens.map((token) => <span class={token.kind}>{token.text}</span>),
        '\n',
      ])}
    </pre>
  );
}

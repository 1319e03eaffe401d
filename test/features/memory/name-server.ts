/** Answers questions for TXT records over UDP, as RFC 1035 says it, and knows one domain. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';

export async function nameServer(domain: string, records: readonly string[]) {
  const socket = createSocket('udp4');
  socket.on('message', (question, { port, address }) => {
    let at = 12;
    const labels: string[] = [];
    for (let length = question[at]!; length > 0; length = question[at]!) {
      labels.push(question.toString('latin1', at + 1, at + 1 + length));
      at += length + 1;
    }
    const found = labels.join('.').toLowerCase() === domain ? records : [];
    const head = Buffer.from(question.subarray(0, 12));
    head.writeUInt16BE(found.length === 0 ? 0x8183 : 0x8180, 2); // no such name, or an answer
    head.writeUInt16BE(found.length, 6);
    head.writeUInt32BE(0, 8);
    const answers = found.map((text) => {
      const answer = Buffer.alloc(13 + text.length);
      answer.writeUInt16BE(0xc00c, 0); // the name of the question
      answer.writeUInt32BE(0x0010_0001, 2); // TXT, IN
      answer.writeUInt32BE(60, 6);
      answer.writeUInt16BE(text.length + 1, 10);
      answer[12] = text.length;
      answer.write(text, 13, 'latin1');
      return answer;
    });
    socket.send(Buffer.concat([head, question.subarray(12, at + 5), ...answers]), port, address);
  });
  socket.bind(0, '127.0.0.1');
  await once(socket, 'listening');
  return { at: `127.0.0.1:${socket.address().port}`, close: () => socket.close() };
}

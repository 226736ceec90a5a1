// Receives transitions from Footfall, checks their signatures, and keeps a list.
//
//   WEBHOOK_SECRET=whsec_… node receive.mjs 9000

import { createHmac, timingSafeEqual } from "node:crypto";
import { createServer } from "node:http";
import { crc32 } from "node:zlib"; // Node.js 20.15 or newer

const key = Buffer.from(process.env.WEBHOOK_SECRET.replace(/^whsec_/, ""), "base64");

// isSigned compares the signatures with that of the ID, the time and the body.
function isSigned(headers, body) {
  const id = headers["webhook-id"], sent = headers["webhook-timestamp"];
  if (!(Math.abs(Date.now() / 1000 - Number(sent)) <= 300)) return false; // an old call, repeated by somebody else
  const want = Buffer.from("v1," + createHmac("sha256", key).update(`${id}.${sent}.`).update(body).digest("base64"));
  return (headers["webhook-signature"] ?? "").split(" ").some((s) => {
    const got = Buffer.from(s);
    return got.length === want.length && timingSafeEqual(got, want);
  });
}

// members has each member's entry, by audience, record ID and customer ID. Use your database.
const members = new Map();

// updateList applies a transition to the list of members.
function updateList(t) {
  const id = JSON.stringify([t.audience, t.record_id, t.customer_id]);
  if (t.change === "entered") members.set(id, { record: t.record_id, sequence: Number(t.sequence) });
  if (t.change === "left") members.delete(id);
  if (t.change === "resynced") { // after a recovery: the shard has repeated all its members
    for (const [id, { record, sequence }] of members) {
      if (sequence < Number(t.resync.first_sequence) && crc32(record) % t.resync.shards === t.shard) members.delete(id);
    }
    console.log(`${members.size} members`);
  }
}

createServer(async (request, response) => {
  const chunks = [];
  for await (const chunk of request) chunks.push(chunk);
  const body = Buffer.concat(chunks);
  if (!isSigned(request.headers, body)) return response.writeHead(401).end();
  const transition = JSON.parse(body).data;
  // The same ID may come again: store it with your work, and skip known IDs.
  updateList(transition);
  if (transition.cause !== "resync") { // send your message here
    console.log(transition.id, transition.customer_id, transition.change, transition.audience);
  }
  response.writeHead(204).end();
}).listen(Number(process.argv[2]), "127.0.0.1");

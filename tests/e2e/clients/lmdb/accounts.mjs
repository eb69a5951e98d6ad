// accounts.mjs write|sum FOLDER: moves money between accounts for ever, or prints their number and sum.
import { open } from "lmdb";

const ACCOUNTS = 1000;
const [verb, path] = process.argv.slice(2);
const db = open({ path });

function add(account, amount) {
  db.putSync(account, { balance: (db.get(account)?.balance ?? 0) + amount, notes: "x".repeat(1000) });
}

function transfer() {
  for (const amount of [1, -1]) add(Math.floor(Math.random() * ACCOUNTS), amount);
}

if (verb === "write") {
  db.transactionSync(() => {
    for (let account = 0; account < ACCOUNTS; account++) add(account, 0);
  });
  console.log("ready");
  setInterval(() => db.transactionSync(transfer), 5);
} else {
  const balances = [...db.getRange()].map(({ value }) => value.balance);
  console.log(balances.length, balances.reduce((sum, balance) => sum + balance));
}

// Exchanges the invitation in the address for a session, and goes on to the console.

/** @param {string} text */
function say(text) {
  const line = /** @type {HTMLElement} */ (document.getElementById("state"));
  line.textContent = text;
}

async function signIn() {
  const invitation = location.hash.slice(1);
  if (invitation === "") {
    say("This link lacks its last part, which begins with #.");
    return;
  }
  try {
    const answer = await fetch("draft.console.v1.ConsoleService/SignIn", {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ invitation }),
    });
    if (answer.ok) {
      location.replace("./");
    } else {
      say(`Not signed in: ${(await answer.json()).message}.`);
    }
  } catch {
    say("The console does not answer. Reload this page to try again.");
  }
}

addEventListener("hashchange", signIn);
signIn();

export {};

package console

import "testing"

func TestMirror(t *testing.T) {
	source, c := standalone(t), standalone(t)
	source.Admin("message send orders x --create")
	b := browse(t, c.url+"#mirrors")
	b.see("mirrors no other")
	b.click("New mirror")
	b.enter("mirror", "move", "from", c.Namesrv)
	b.click("Check")
	b.see("cycle")
	b.enter("from", source.Namesrv)
	b.click("Check")
	b.see("mirror 1 topic from broker-a")
	b.click("Confirm")
	b.see("read-only here", "orders broker-a mirrored")
	b.picture("mirror")
	b.click("Pause")
	b.see("until the mirror is resumed")
	b.click("Resume")
	b.see("read-only here")
	b.click("Promote")
	b.see("By force")
	b.see("Promote: move / orders")
	b.click("Promote")
	b.click("Confirm")
	b.see("orders broker-a promoted")
	source.AwaitAdmin("topic list", "orders .* R ")
}
